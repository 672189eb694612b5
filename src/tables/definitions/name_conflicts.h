/*
 * name_conflicts.h
 *	  Local relations that have the name of an arriving replicated table, or of its indexes or sequences.
 *
 * quorum.replicate() checks the nodes that it can reach, so these are mostly on a node that was down.  Nothing
 * of them is lost: rows that have to give way stay in a schema set_aside_<OID>, which quorum.problems shows.
 *
 * Process: workers that apply entries or copy tables, inside a transaction.
 */
#ifndef QUORUM_NAME_CONFLICTS_H
#define QUORUM_NAME_CONFLICTS_H

#include "postgres.h"

#include "log/entries/marking.h"

#define ASIDE_FORMAT "set_aside_%u"	/* with the OID of the relation */

/* Frees the names of the definition's indexes and sequences, unless they are those of table `relid` already. */
extern void name_conflicts_free_part_names(const char *schema_name, const char *definition, Oid relid);

/*
 * The same for keys and sequences of the given tables, without a warning.  These are no local objects: their
 * tables are about to be altered (table_conform.h), which gives them the cluster's names.
 */
extern void name_conflicts_take_part_names(const char *schema_name, const char *definition, const List *outdated);

/*
 * Frees the relation's name.  If local objects depend on it, they would go on using the old relation, so this
 * raises the error of table_dependents_refuse() instead.
 */
extern void name_conflict_set_aside(Oid relid, const char *reason);

/*
 * For a locked relation that has rows or another definition.  True: it is empty and has the definition now,
 * and has kept its local objects.  False: it has been set aside.  A table that was altered is added to
 * *unfinished, and gets its foreign keys from table_apply_finish().
 */
extern bool name_conflict_take_over(Oid relid, NewTable *table, const char *reason, List **unfinished);

/* The same for a table whose rows are not needed. */
extern bool name_conflict_conform(Oid relid, NewTable *table, List **unfinished);

/* Has the table rows, or was it replicated before?  The privileges of any other one were not given for these rows. */
extern bool name_conflict_is_in_use(Oid relid);

/* Copies the rows of a locked table, if it has any, into its schema set_aside_<OID>. */
extern void name_conflict_save_rows(Oid relid);

/* The same before the table's schema is replaced: values of the user's types are saved as text. */
extern void name_conflict_save_rows_without_types(Oid relid);

/* Saves a query's result as if it were the table's rows, and returns the name of the copy. */
extern char *name_conflict_save_result(Oid relid, const char *query);

/* After the cluster's rows have arrived: drops the rows that were saved, if the table has all of them again. */
extern void name_conflict_drop_saved_rows(Oid relid);

/* Names what has been set aside and is still there; NULL if nothing.  For any process. */
extern char *name_conflicts_describe(void);

#endif							/* QUORUM_NAME_CONFLICTS_H */
