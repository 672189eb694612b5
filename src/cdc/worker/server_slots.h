/*
 * server_slots.h
 *	  The logical slots that this server has in the replicated database.
 *
 * Process: the slots worker.
 */
#ifndef QUORUM_SERVER_SLOTS_H
#define QUORUM_SERVER_SLOTS_H

#include "postgres.h"

#include "cdc/slots/slot_catalog.h"
#include "cdc/slots/slot_requests.h"
#include "log/markers/positions.h"

/* A slot as it was when it was listed. */
typedef struct ServerSlot
{
	const char *name;
	ReplicationSlotPersistentData data;
	bool		is_active;
	SlotCreation creation;
	NodeSlotKind kind;

	/* Of a copy: the id of the cluster slot, or 0 if the worker did not record or create it. */
	int64		id;
} ServerSlot;

/* Of a slot whose confirmed_flush is a position. */
static inline uint64
slot_confirmed_index(const ReplicationSlotPersistentData *slot)
{
	return index_confirmed_by(slot->confirmed_flush, NameStr(slot->plugin));
}

/* Includes temporary slots, and slots that are being created. */
extern List *server_slots_list(void);

/* The logical slots of the other databases of a replicated instance.  All of them are local. */
extern List *server_slots_of_other_databases(void);

/* NULL: there is none. */
extern ServerSlot *server_slots_find(List *slots, const char *name);

/* Forgets the known slots that the server does not have, without dropping them elsewhere. */
extern void server_slots_forget_missing(void);

/* Creates and remembers a copy.  Needs a valid anchor. */
extern void copy_create(const ClusterSlot *row);

/* Forgets and drops a copy, even if it is in use. */
extern void copy_drop(const char *name);

/*
 * Moves a copy that is not in use up to that position, or leaves its position for InvalidXLogRecPtr.
 * From then on it retains no more than the anchor does.
 */
extern void copy_move(const ServerSlot *copy, XLogRecPtr position);

/*
 * Restarts the idle timeout of the anchor and the copies, unless there are cluster slots and none
 * has a consumer on any node.
 */
extern void server_slots_restart_idle_timeout(const SlotCatalog *catalog);

#endif							/* QUORUM_SERVER_SLOTS_H */
