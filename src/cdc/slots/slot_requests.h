/*
 * slot_requests.h
 *	  What a process that creates a logical slot asks of the slots worker (cdc/worker/).
 *
 * The creator cannot write the slot's row itself: it may be on a node that takes no writes, and its
 * transaction holds the snapshot that it exports.  No function here needs a transaction.
 */
#ifndef QUORUM_SLOT_REQUESTS_H
#define QUORUM_SLOT_REQUESTS_H

#include "postgres.h"

#include "replication/slot.h"

#include "base/util/shared_area.h"

extern const SharedArea slot_requests_area;

/* ---- the creator ---- */

/*
 * Before a cluster slot looks for its starting point: waits until this node has an anchor, and has
 * applied an entry after the anchor's place in the WAL.  Raises an error if that takes too long.
 */
extern void slots_await_anchor(void);

/*
 * At the end of the creation of MyReplicationSlot, for every slot of the replicated database.  A
 * cluster slot must have its position.  Unless it is temporary, this returns once its row is
 * committed, and otherwise raises an error: 42710 if the name is in use on another node.
 */
extern void slot_register(bool is_cluster_slot);

/* ---- a consumer's login ---- */

/*
 * Gives the worker a moment to create the copies that this node still lacks, after a restart or
 * a creation on another node.  Some consumers give up for good if their slot does not exist.
 */
extern void slots_await_copies(void);

/* ---- the apply worker ---- */

/*
 * When it starts.  Without quorum.cluster_slots the slots worker is not registered with the server, so
 * that it takes no place from the workers of other libraries.
 */
extern void slots_start_worker(void);

/* Just before a resync commits.  No slot can be decoded across it. */
extern void slots_note_resync(void);

/* ---- the worker ---- */

typedef enum CreationState
{
	CREATION_UNRECORDED,		/* of a local or temporary slot, which gets no row in quorum.slot */
	CREATION_WAITING,
	CREATION_RECORDED,
	CREATION_NAME_TAKEN
} CreationState;

/* Of a slot that was created here since the server started. */
typedef struct SlotCreation
{
	int64		id;				/* random; 0: the slot is older, or is a copy */
	CreationState state;
} SlotCreation;

extern SlotCreation slot_creation_get(const ReplicationSlot *slot, const char *name);
extern void slot_creation_answer(int64 id, CreationState state);
extern void slot_creation_forget(const ReplicationSlot *slot);

/* Where in the WAL the last resync since the server's start has ended; 0: there was none. */
extern XLogRecPtr slots_last_resync(void);

/* False: another worker is running. */
extern bool slots_worker_attach(void);
extern void slots_worker_detach(void);

/* For slots_await_copies(): a round answers the requests that were made before it began. */
extern uint64 slots_worker_last_request(void);
extern void slots_worker_answer(uint64 request);

extern void slots_worker_set_ready(bool is_ready);	/* for slots_await_anchor() */
extern void slots_worker_set_error(const char *message);	/* for those who wait in vain */

#endif							/* QUORUM_SLOT_REQUESTS_H */
