/*
 * lineage.h
 *	  The table quorum.lineage: the cluster and generation whose log has led to this database.
 *
 * A physical copy has the position rows, but no identity.  A log index means nothing in another
 * cluster, or across quorum.force_new_cluster(), so the copy also needs to know whose index it is.
 * The table is local and WAL-logged.  It is NULL on a witness, whose position is not that of any
 * tables, and in a backup that was taken before extension 1.2.
 *
 * A sole voter that is rolled back by a disk snapshot uses log indexes again, and no peer can tell.
 * So each start of the server gets a random ID, which is noted with the tables' index.  A copy is from
 * a node's present history only if the node knows the copy's last start, and had all of the copy's
 * entries at the start after it.  A crash loses none of those, because a copy has only flushed WAL.
 */
#ifndef QUORUM_LINEAGE_H
#define QUORUM_LINEAGE_H

#include "postgres.h"

typedef struct Lineage
{
	int64		cluster_id;
	int64		branch;			/* of the last generation (generation.h); 0: there is none */
	uint32		node_id;
} Lineage;

/* SQL for the highest log index that the tables have.  It never decreases on one node. */
#define LINEAGE_LAST_INDEX \
	"greatest((SELECT max(applied_index) FROM quorum.position)," \
	" (SELECT max(log_index) FROM quorum.position_ring), 0)"

/* By this node's identity.  False: it is no member, a witness, or still starting. */
extern bool lineage_of_node(Lineage *lineage);

/* By the table, in a transaction.  False: it is not recorded. */
extern bool lineage_of_database(Lineage *lineage);

/*
 * Apply worker, outside a transaction: brings the table up to date.  Cheap if it is.
 * The first call as a new member also moves the OID counter (oid_ranges.h).
 */
extern void lineage_record(void);

/* Apply worker, in a transaction, before any entry is applied or committed after a start. */
extern void lineage_note_start(void);

#endif							/* QUORUM_LINEAGE_H */
