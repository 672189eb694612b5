/*
 * suspended_tables.h
 *	  This node's record of the suspension, quorum.suspended_table, and the freeze that follows from it.
 *
 * The rules that the comments cite are in schema/marked_tables/README.  The record has a row for each
 * table that was suspended, under the ID that it had.  Rule 1 adds rows with negative IDs: one for
 * each further pair of a table and a name, and one without a name for each referenced table.
 *
 * Process: any with a database connection, inside a transaction.
 */
#ifndef QUORUM_SUSPENDED_TABLES_H
#define QUORUM_SUSPENDED_TABLES_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "base/util/compat.h"
#include "base/util/shared_area.h"

/* Of the trigger of a read-only copy, which then lets an upgrade's session write. */
#define SUSPENDED_TRIGGER_ARGUMENT "suspended"

/* Which of the local tables that the suspended ones reference are wanted too? */
typedef enum ReferencedTables
{
	REFERENCED_NONE,
	REFERENCED_NEW,				/* those that were created during the suspension */
	REFERENCED_ALL
} ReferencedTables;

/* relation_is_suspended() is in replicated_tables.h, because each process caches its answer. */
extern bool suspended_tables_exist(void);
extern bool suspended_table_has_id(uint64 table_id);

/* The lowest of their IDs, which identifies the suspension; 0 if nothing is suspended. */
extern uint64 suspended_tables_first_id(void);

/* The tables that exist, in OID order. */
extern List *suspended_tables_list(ReferencedTables referenced);

/* Can only a resumption share the table?  One that is merely referenced can also be marked by itself. */
extern bool relation_awaits_resumption(Oid relid);

/* Their names for quorum.problems; NULL if nothing is suspended. */
extern char *suspended_tables_describe(void);

/* Is it suspended, and the running statement no part of an upgrade?  The second function raises 25006 then. */
extern bool relation_is_frozen(Oid relid);
pg_noreturn extern void report_suspended_table(Oid relid);

/* The caller has locked the table.  is_stale: this node may lack commits to it. */
extern void suspended_table_add(Oid relid, uint64 table_id, bool is_stale);

/* Rule 1: updates the record and the triggers after DDL. */
extern void suspended_tables_follow_catalog(void);

/* These leave ordinary tables. */
extern void suspended_table_release(Oid relid);
extern void suspended_tables_release_all(void);

/*
 * An upgrade's sessions read the tables without a quorum, so that a late node can be upgraded.  That ends when
 * this node has accepted a resumption: the others may write before it has applied that.  It begins again
 * with the next suspension, or if the node turns out to be late.
 */
extern const SharedArea suspension_area;
extern void suspended_tables_expect_resumption(bool expects);
extern bool suspended_tables_are_private(void);

/* ---- what an upgrade has done ---- */

/* The trigger's work, before each statement that writes a frozen table.  Raises 25006 outside an upgrade. */
extern void suspended_table_before_write(Oid relid);

/* Rule 5: call before an upgrade may change the table's keys.  Only the first call reads the table. */
extern void suspended_table_note_keys(Oid relid);

/* Has it only the rows that it had when it was suspended? */
extern bool suspended_table_is_unwritten(Oid relid);

/* An SQL condition: did the row with this alias exist at the suspension?  "false" for other tables. */
extern char *suspended_table_had_row(Oid relid, const char *alias);

/* Rule 2.  The first is set if this transaction has run a statement of an upgrade; freeze.c resets it. */
extern bool transaction_is_upgrade;
extern void suspended_tables_note_upgrade(void);

/* Unknown if nothing is suspended, or if the extension is too old to have the record. */
typedef enum UpgradeState {UPGRADE_IS_UNKNOWN, UPGRADE_IS_AWAITED, UPGRADE_HAS_BEGUN} UpgradeState;
extern UpgradeState suspended_tables_upgrade(void);

#endif							/* QUORUM_SUSPENDED_TABLES_H */
