/*
 * defined_table.h
 *	  Is a table what a definition from another node would make?  Process: client backends, apply worker.
 */
#ifndef QUORUM_DEFINED_TABLE_H
#define QUORUM_DEFINED_TABLE_H

#include "postgres.h"

/*
 * Of two texts that quorum.table_shape() gave, here and on another node: the same columns and keys?  Predicates of unique indexes are left out: their text may change
 * when Postgres reads what it wrote, as it does on each node that gets the table.  So are the conditions of
 * NOT VALID check constraints.  defined_table_difference() compares both.
 */
extern bool same_shape(const char *expected, const char *found);

/* Of two different texts: the first line that only one of them has, of each, as a sentence. */
extern char *first_difference(const char *expected, const char *found);

/*
 * Compares the owner, columns and keys (quorum.table_shape), CHECK constraints, foreign keys and the expressions of generated columns of table `relid` with those of the table
 * that `definition` would make in its place.  NULL: no difference; else the first one, as a sentence, palloc'd.  ERROR if the table cannot be made here.
 *
 * Inside a transaction, as a superuser who searches pg_catalog only (internal_identity.h, or the apply worker).  Unless its own definition is the same
 * text, makes that table and takes it back, with all locks for it: SHARE ROW EXCLUSIVE on the existing one, and on those that a foreign key refers
 * to.  An ERROR leaves no subtransaction behind.
 */
extern char *defined_table_difference(Oid relid, const char *definition);

/*
 * Moves the table aside, creates these parts (DEFINITION_ flags) of the definition under its name, and returns
 * the new table.  The caller rolls that back.
 */
extern Oid	defined_table_make_in_place(Oid relid, const char *definition, int parts);

/* Like defined_table_difference(), for the defaults that defined_table_align() would replace.  Sequences do not count. */
extern char *defined_table_other_defaults(Oid relid, const char *definition);

/*
 * Likewise, but only for the defaults and identities that this server has given the table itself.  A column
 * without one loses nothing, and neither does a copy that a suspension or quorum.unreplicate() has left.
 */
extern char *defined_table_lost_defaults(Oid relid, const char *definition);

/* The comparison for its owner alone; takes no lock. */
extern char *defined_table_wrong_owner(Oid relid, const char *definition);

/*
 * May the definition's owner replace the table's rows?  An ordinary role may not replace a superuser's.
 */
extern bool defined_table_may_lose_rows(Oid relid, const char *definition);

/*
 * Gives a table without a difference what the comparison leaves out: the definition's names of constraints and
 * unique indexes, so that DDL finds them on every node, and its defaults (table_defaults.h).  Runs and locks as
 * the comparison does.
 */
extern void defined_table_align(Oid relid, const char *definition);

#endif							/* QUORUM_DEFINED_TABLE_H */
