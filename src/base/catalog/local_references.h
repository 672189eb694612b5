/*
 * local_references.h
 *	  Queries for the local rows that reference a marked table (referenced_tables.h).
 *
 * Process: any with a database connection, inside a transaction that has locked the marked table.
 */
#ifndef QUORUM_LOCAL_REFERENCES_H
#define QUORUM_LOCAL_REFERENCES_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "nodes/pg_list.h"
#include "utils/relcache.h"

typedef struct ForeignKey
{
	NameData	name;
	Oid			referencing;
	Oid			referenced;
	Oid			index;			/* of the referenced table */
	int			count;
	AttrNumber	from[INDEX_MAX_KEYS];
	AttrNumber	to[INDEX_MAX_KEYS];
	Oid			operators[INDEX_MAX_KEYS];	/* referenced = referencing */
	Oid			key_operators[INDEX_MAX_KEYS];	/* referenced = referenced */
} ForeignKey;

extern ForeignKey *foreign_key_read(Oid constraint);

/* The values of the referenced columns, separated by commas. */
extern char *foreign_key_print(const ForeignKey *key, const Datum *values);

/* The enabled local keys (ForeignKey *) that reference a marked table. */
extern List *local_keys_of(Relation table);

/* For people, and so as short as possible. */
extern char *query_for_orphans(const ForeignKey *key);

/* The targets may use the referenced table as p. */
extern char *query_for_referenced_rows(const ForeignKey *key, const char *targets);

/* Raises 23503 if any local row references the table. */
extern void refuse_referenced_truncation(Relation table);

/*
 * Raises 23503 if the new row of a doubtful table brings a key that orphans hold.  old_row is NULL for
 * an insertion.  With `skips_actions`, the current transaction may itself have made these orphans.
 */
extern void refuse_reused_key(Relation table, TupleTableSlot *old_row, TupleTableSlot *new_row,
							  bool skips_actions);

#endif							/* QUORUM_LOCAL_REFERENCES_H */
