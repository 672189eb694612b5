/*
 * suspended_tables.h
 *	  This node's list of the tables that quorum.suspend_tables() has frozen.
 *
 * A suspended table is not replicated.  It has a row in quorum.suspended_table, and the trigger of a
 * read-only copy, which lets sessions with quorum.ddl = 'local' write.  schema/marked_tables/suspension.h
 * says how a suspension begins and ends.  Process: any with a database connection, inside a transaction.
 */
#ifndef QUORUM_SUSPENDED_TABLES_H
#define QUORUM_SUSPENDED_TABLES_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "base/util/compat.h"

#define SUSPENDED_TRIGGER_ARGUMENT "suspended"

/*
 * A query for the suspended tables as they are now: those that have not been dropped, under any name, and
 * those that have taken the name of one.  A migration may replace a table with a new one.
 */
#define SUSPENDED_RELIDS \
	"SELECT c.oid FROM quorum.suspended_table AS s JOIN pg_class AS c ON c.oid = s.relation" \
	" OR (c.relname = s.table_name AND c.relkind IN ('r', 'p')" \
	"  AND c.relnamespace = (SELECT oid FROM pg_namespace WHERE nspname = s.schema_name))" \
	" WHERE c.oid NOT IN (SELECT relation FROM quorum.replicated_table)"

extern bool suspended_tables_exist(void);
extern bool relation_is_suspended(Oid relid);
extern bool suspended_table_has_id(uint64 table_id);	/* the one that it had while it was replicated */

/* The result of SUSPENDED_RELIDS, in OID order. */
extern List *suspended_tables_list(void);

/* Their names for quorum.problems; NULL if nothing is suspended. */
extern char *suspended_tables_describe(void);

/* Is it suspended, and the running statement no part of an upgrade?  The second function raises 25006 then. */
extern bool relation_is_frozen(Oid relid);
pg_noreturn extern void report_suspended_table(Oid relid);

/* The caller has locked the table.  The checksums are those of the cluster's rows and of this node's. */
extern void suspended_table_add(Oid relid, uint64 table_id, const char *shared_sum, const char *own_sum);

/* For a resync, which brings no rows for these tables: notes those whose rows were not the cluster's, or all. */
extern void suspended_tables_note_stale(bool are_all_stale);

/* An SQL condition: did the row with this alias exist at the suspension?  "false" for other tables. */
extern char *suspended_table_had_row(Oid relid, const char *alias);

/* These leave ordinary tables. */
extern void suspended_table_release(Oid relid);
extern void suspended_tables_release_all(void);

/* The lowest of their IDs, which identifies the suspension; 0 if nothing is suspended. */
extern uint64 suspended_tables_first_id(void);

/* Tells the apply worker, until the end of the transaction, that this node's upgrade is complete. */
extern void upgrade_confirm(uint64 table_id, bool overwrite);
extern bool upgrade_is_confirmed(bool with_overwrite);

#endif							/* QUORUM_SUSPENDED_TABLES_H */
