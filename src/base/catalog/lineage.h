/*
 * lineage.h
 *	  The table quorum.lineage: the cluster and generation whose log has led to this database.
 *
 * A physical copy has the position rows, but no identity.  A log index means nothing in another
 * cluster, or across quorum.force_new_cluster(), so the copy also needs to know whose index it is.
 * The table is local and WAL-logged.  It is NULL on a witness, whose position is not that of any
 * tables, and in a backup that was taken before extension 1.2.
 */
#ifndef QUORUM_LINEAGE_H
#define QUORUM_LINEAGE_H

#include "postgres.h"

typedef struct Lineage
{
	int64		cluster_id;
	int64		branch;			/* of the last generation (generation.h); 0: there is none */
} Lineage;

/* By this node's identity.  False: it is no member, a witness, or still starting. */
extern bool lineage_of_node(Lineage *lineage);

/* By the table, in a transaction.  False: it is not recorded. */
extern bool lineage_of_database(Lineage *lineage);

/* Apply worker, outside a transaction: brings the table up to date.  Cheap if it is. */
extern void lineage_record(void);

#endif							/* QUORUM_LINEAGE_H */
