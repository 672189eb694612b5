/*
 * former_tables.h
 *	  A server that rejoins remembers the IDs of its marked tables (base/node/former_member.h).
 *
 * The cluster can rename or drop a table at any time up to the initial sync.  By its name alone, the old copy
 * would then stay behind with its local objects, or become another table.
 *
 * Process: the backend that rejoins, and the apply worker in the initial sync.
 */
#ifndef QUORUM_FORMER_TABLES_H
#define QUORUM_FORMER_TABLES_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Call the first before leaving, and the second with its result once the tables have the cluster's names. */
extern List *former_tables_list(void);
extern void former_tables_remember(const List *tables, bool has_same_history);

/* InvalidOid if there is no such copy, or if a user has renamed it since, perhaps to save its rows. */
extern Oid	former_table_by_id(uint64 table_id);

/* All copies that the previous function finds (FormerCopy *). */
extern List *former_tables_remembered(void);

/* Is the relation an earlier state of the cluster's table, without any write of its own? */
extern bool former_table_is_only_older(uint64 table_id, Oid relid);

/*
 * In the initial sync: drops the copies that the donor's history has dropped, except those whose names new
 * tables have.  The donor's tables are sorted by ID.
 */
extern void former_tables_drop_obsolete(const List *history, const List *sorted_tables);

/* Is this the initial sync of an independent server's rejoin, which knows the tables that were replicated? */
extern bool former_tables_are_listed(void);

/* If so, was this table not among them? */
extern bool former_table_was_local(Oid relid);

/* Raises an error if such a table is in one of the donor's schemas (SchemaRecord), whose copy would replace it. */
extern void former_tables_protect_local(const List *schemas);

/* For a join with overwrite, or a rejoin after a recovery: sets aside the rows of the local tables in those schemas. */
extern void former_tables_save_rows(const List *schemas);

#endif							/* QUORUM_FORMER_TABLES_H */
