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
 * text, makes that table and takes it back, with all locks for it: ACCESS EXCLUSIVE on the existing one, SHARE ROW EXCLUSIVE on those that a foreign key refers
 * to.  An ERROR leaves no subtransaction behind.
 */
extern char *defined_table_difference(Oid relid, const char *definition);

/* Are its defaults and identity columns those of the definition?  Runs and locks as the comparison does. */
extern bool defined_table_has_defaults(Oid relid, const char *definition);

/* The comparison for its owner alone; takes no lock. */
extern char *defined_table_wrong_owner(Oid relid, const char *definition);

/*
 * May the definition's owner replace the table's rows?  An ordinary role may not replace a superuser's.
 */
extern bool defined_table_may_lose_rows(Oid relid, const char *definition);

/*
 * Gives the constraints and unique indexes of a table without a difference the names that they have in
 * the definition, so that DDL finds them on every node.  Runs and locks as the comparison does.
 */
extern void defined_table_align_names(Oid relid, const char *definition);

#endif							/* QUORUM_DEFINED_TABLE_H */
