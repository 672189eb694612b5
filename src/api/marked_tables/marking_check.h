/*
 * marking_check.h
 *	  Before tables are marked, the origin asks each other node whether it can take them.
 *
 * marking_ask.c is the origin's side, and marking_answer.c is quorum.check_marking() on the other
 * nodes.  The request is the body of the marking, followed by the shape of each table as a text.  The
 * answer has one row for each table.  Process: client backends.
 */
#ifndef QUORUM_MARKING_CHECK_H
#define QUORUM_MARKING_CHECK_H

#include "postgres.h"

#include "log/entries/marking.h"
#include "transaction/remote/held_peers.h"

typedef enum AnswerColumn
{
	ANSWER_REFUSAL,				/* why the node cannot take the table */
	ANSWER_HAS_COPY,
	ANSWER_ROW_COUNT,			/* of the copy */
	ANSWER_BUCKETS,				/* its checksums, if it has rows and they differ from the origin's;
								 * with overwrite, release 1.5 appends referenced_rows_put() */
	ANSWER_SEQUENCES,			/* the positions of its sequences: see sequences_put_values() */
	ANSWER_REFERENCING,			/* the local tables with a foreign key to it */
	ANSWER_ACCESS,				/* table_access() of the copy, or of the table that would be created */
	ANSWER_COLUMNS
} AnswerColumn;

/*
 * Raises one error with all that keeps these nodes (PeerCall) from taking the tables.  Otherwise
 * their copies stay as they are until the marking is applied there, and this node's sequences are past
 * the values that the copies have used.  `relids` has the order of marking->tables.
 */
extern void marking_ask_nodes(const List *nodes, const Marking *marking, const List *relids);

/* Raises an error if a type or a key's collation of the table differs on one of the nodes. */
extern void check_same_types(const List *nodes, Oid relid);

/* The table's owner, privileges, row security and policies, as a JSON array of texts. */
extern char *table_access(Oid relid);

#define CONFLICT_HINT "Fix the cause on that node, for example by dropping or renaming a conflicting table."

#endif							/* QUORUM_MARKING_CHECK_H */
