/*
 * missed_ddl.h
 *	  What a rejoin needs of another node's history of marked tables.  snapshot_internal.h has the rest.
 */
#ifndef QUORUM_MISSED_DDL_H
#define QUORUM_MISSED_DDL_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Does the history (HistoryRow *) have a DROP TABLE that names this table? */
extern bool missed_ddl_has_drop(const List *history, uint64 table_id);

#endif							/* QUORUM_MISSED_DDL_H */
