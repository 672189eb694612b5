/*
 * referenced_rows.h
 *	  What happens to the rows that local foreign keys reference, when a table gets the cluster's rows.
 *
 * Servers that numbered their rows independently use the same key for different things.  A referenced
 * row counts as another one if it keeps the referenced key, but gets another value in a column of any
 * other unique key.  The local rows would then belong to somebody else, so that is refused.
 *
 * Process: client backends and apply workers, inside a transaction.  The caller has locked the table
 * against writes and new references.
 */
#ifndef QUORUM_REFERENCED_ROWS_H
#define QUORUM_REFERENCED_ROWS_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "log/entries/writeset.h"

#define RENUMBER_HINT \
	"Renumber those rows and their references on that node, or delete the references. If a row is " \
	"the same on both sides, make its unique keys equal."

/* Sentences with the referencing tables and the counts, but no values.  NULL if there are no such rows. */
typedef struct ReferenceChanges
{
	char	   *reassigned;
	char	   *changed;		/* in other columns, or deleted */
} ReferenceChanges;

/* ---- before a marking ---- */

/* Encodes hashes of the referenced rows.  Foreign keys of the tables in `ignored` do not count. */
extern void referenced_rows_put(StringInfo buffer, Oid relid, const List *ignored);

/* Compares another node's result of the above with this node's table. */
extern ReferenceChanges referenced_rows_compare(WriteSetReader *reader, Oid relid);

/* ---- when the rows are replaced ---- */

/* Call before the table is emptied.  will_be_altered: it may get other unique keys. */
extern void referenced_rows_remember(Oid relid, bool will_be_altered);

/*
 * Call in the same transaction, once the table has the cluster's rows; InvalidOid stands for all tables.
 * Raises an error for reassigned rows.  Logs and returns the description of the changed ones, or NULL.
 */
extern char *referenced_rows_check(Oid relid);
extern bool referenced_rows_were_refused(const ErrorData *error);

/* Raises the warning for such a description. */
extern void referenced_rows_warn(const char *node_name, const char *changed);

#endif							/* QUORUM_REFERENCED_ROWS_H */
