/*
 * referenced_rows.h
 *	  What happens to the rows that local foreign keys reference, when a table gets the cluster's rows.
 *
 * Servers that numbered their rows independently use the same key for different things.  The local rows
 * would then belong to somebody else, and nothing shows which columns identify a row.  So a referenced
 * row must not change at all.  A marking must not delete one either.  A node that was absent, or that
 * joins, may be left with orphans.
 *
 * A copy that a suspension or quorum.unreplicate() has left has the cluster's own rows, which an UPDATE
 * may have changed since.  There a row counts as another one only if it changes in a unique key.
 *
 * A resync or a rejoin has an older copy of the same table, and skips part of the log.  It cannot tell an
 * UPDATE from a DELETE and an INSERT of the same key (P27).  There a row counts as the same if none of its
 * values has changed, or if another unique key of it has not.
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
	"Renumber those rows and their references on that node, or delete the references. If the rows " \
	"stand for the same things on both sides, make them equal, or drop the foreign key meanwhile."

/* Sentences with the referencing tables and the counts, but no values.  NULL if there are no such rows. */
typedef struct ReferenceChanges
{
	char	   *reassigned;		/* a reason to refuse */
	char	   *changed;		/* in any way, or deleted */
} ReferenceChanges;

/* ---- before a marking ---- */

/* Encodes hashes of the referenced rows.  Foreign keys of the tables in `ignored` do not count. */
extern void referenced_rows_put(StringInfo buffer, Oid relid, const List *ignored);

/* Compares another node's result of the above with this node's table. */
extern ReferenceChanges referenced_rows_compare(WriteSetReader *reader, Oid relid);

/* ---- when the rows are replaced ---- */

#define REFERENCES_WILL_BE_ALTERED 1	/* the table may get other columns and unique keys */
#define REFERENCES_WERE_ACCEPTED 2	/* by the origin of a marking; if that runs 1.5, by the unique keys alone */
#define REFERENCES_ARE_OLDER 4		/* an older copy; this takes ACCESS EXCLUSIVE itself if it has local keys */

/* Call before the table is emptied. */
extern void referenced_rows_remember(Oid relid, int flags);

/*
 * Call in the same transaction, once the table has the cluster's rows; InvalidOid stands for all tables.
 * Raises an error for reassigned rows, unless the operator has said that the references `are_kept`.  Logs
 * and returns the description of the changed ones, or NULL.
 */
extern char *referenced_rows_check(Oid relid, bool are_kept);
extern bool referenced_rows_were_refused(const ErrorData *error);

/* Raises the warning for such a description. */
extern void referenced_rows_warn(const char *node_name, const char *changed);

#endif							/* QUORUM_REFERENCED_ROWS_H */
