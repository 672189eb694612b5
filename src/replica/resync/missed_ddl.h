/*
 * missed_ddl.h
 *	  What a rejoin or resync needs of another node's history of marked tables.  snapshot_internal.h has the rest.
 */
#ifndef QUORUM_MISSED_DDL_H
#define QUORUM_MISSED_DDL_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Does the history (HistoryRow *) have a DROP TABLE that names this table? */
extern bool missed_ddl_has_drop(const List *history, uint64 table_id);

/*
 * Call before a resync changes anything else.  Suspends the tables that the donor has suspended.  If the donor has
 * resumed them too, raises an error until this node is upgraded (schema/single_tables/suspension.h).
 */
extern void missed_ddl_follow_suspensions(const List *history);

#endif							/* QUORUM_MISSED_DDL_H */
