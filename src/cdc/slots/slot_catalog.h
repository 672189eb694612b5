/*
 * slot_catalog.h
 *	  Reads the two replicated tables that describe the logical slots of the cluster.
 *
 * quorum.slot has a row for each cluster slot.  quorum.node_slot has each node's last report on its
 * own slots.  Only quorum.record_slots(), quorum.advance_slot() and quorum.drop_slot() write them.
 *
 * Process: any that is connected to the replicated database, inside a transaction.  The rows are
 * read as catalogs are, so the transaction takes no snapshot and does not wait for the quorum.
 */
#ifndef QUORUM_SLOT_CATALOG_H
#define QUORUM_SLOT_CATALOG_H

#include "postgres.h"

#include "datatype/timestamp.h"
#include "nodes/pg_list.h"

#include "base/util/compat.h"

/* A row of quorum.slot. */
typedef struct ClusterSlot
{
	char	   *name;
	char	   *plugin;
	int64		id;				/* random: tells the slot from an earlier one of its name */
	uint64		confirmed_index;
	TimestampTz confirmed_at;
	bool		is_lost;		/* it is from before force_new_cluster() or a restore */
} ClusterSlot;

/* The letters are stored in quorum.node_slot. */
typedef enum NodeSlotKind
{
	NODE_SLOT_ANCHOR = 'a',
	NODE_SLOT_COPY = 'c',		/* of a cluster slot */
	NODE_SLOT_LOCAL = 'l'
} NodeSlotKind;

/* A row of quorum.node_slot. */
typedef struct NodeSlot
{
	uint32		node_id;
	char	   *name;
	NodeSlotKind kind;
	char	   *plugin;
	bool		is_active;
	uint64		first_index;	/* of an anchor: the lowest position that the node can serve */
	uint64		retained_bytes;
	char	   *problem;		/* NULL: none */
	TimestampTz reported_at;
} NodeSlot;

typedef struct SlotCatalog
{
	List	   *cluster_slots;
	List	   *node_slots;		/* only those of current members */
} SlotCatalog;

/* Both lists are empty if the tables do not exist, or are not replicated yet. */
extern void slot_catalog_read(SlotCatalog *catalog);

/* The same without waiting for a lock.  False: a resync has locked the tables. */
extern bool slot_catalog_try_read(SlotCatalog *catalog);

/* NULL: there is none. */
extern ClusterSlot *slot_catalog_find(const SlotCatalog *catalog, const char *name);
extern NodeSlot *slot_catalog_find_report(const SlotCatalog *catalog, uint32 node_id,
										  const char *name, NodeSlotKind kind);

/* A node other than `node_id` that has a local slot of this name; 0: none. */
extern uint32 slot_catalog_find_local(const SlotCatalog *catalog, const char *name, uint32 node_id);

/* Identifies the log to which this node's indexes refer.  0: the node is not a running member. */
extern int64 slot_catalog_lineage(void);

/* ---- for the process that starts to decode a slot ---- */

typedef struct SlotListing
{
	bool		is_cluster_slot;
	bool		is_lost;		/* call slot_report_lost() */
	uint64		confirmed_index;	/* of a cluster slot */
	char		other_node[NAMEDATALEN];	/* it has a local slot of this name; empty: none has */
} SlotListing;

extern SlotListing slot_lookup(const char *name);

pg_noreturn extern void slot_report_lost(const char *name);

#endif							/* QUORUM_SLOT_CATALOG_H */
