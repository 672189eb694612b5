/*
 * invalid_indexes.h
 *	  Indexes of replicated schemas that a CONCURRENTLY statement has left invalid, or is still working on.
 *
 * From log format 4 on, all nodes agree on whether such an index exists and is valid.  Whether it is
 * still maintained (indisready) is each node's own affair.  Two kinds of invalid index are local, and not
 * meant here: see given_up_index.h and index_remains.h.
 *
 * Process: any with a database connection, inside a transaction.
 */
#ifndef QUORUM_INVALID_INDEXES_H
#define QUORUM_INVALID_INDEXES_H

#include "postgres.h"

#include "nodes/pg_list.h"

typedef struct InvalidIndex
{
	Oid			index;
	Oid			table;
	Oid			schema;
	NameData	name;			/* the OID changes if a statement creates the index again */
	bool		is_unique;
} InvalidIndex;

/*
 * Those that were invalid before this command of the current transaction, as a list of InvalidIndex.
 * Includes what REINDEX CONCURRENTLY works on, and plain indexes that have failed on this node alone.
 */
extern List *invalid_indexes_before(CommandId command);

/* Has the current transaction created the index, or changed its state? */
extern bool index_state_is_uncommitted(Oid index);

/*
 * Is it known to be invalid on all nodes?  False for an unbuilt plain index that calls user-defined
 * functions: that looks the same if it has failed on this node alone.
 */
extern bool index_is_left_invalid(Oid index);

/* The same for an index whose schema may only be about to be replicated. */
extern bool index_looks_left_invalid(Oid index);

/* Unless it is still maintained, no query may be using it. */
extern void index_leave_invalid(Oid index, bool is_maintained);

#endif							/* QUORUM_INVALID_INDEXES_H */
