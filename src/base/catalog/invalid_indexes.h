/*
 * invalid_indexes.h
 *	  Tells apart, finds and marks the invalid indexes of replicated tables.
 *
 * An index can be invalid for three reasons:
 *
 * - A CONCURRENTLY statement has left it so, or is still working on it.  All
 *   nodes agree on whether such an index exists and is valid.  Whether it is still maintained
 *   (indisready) is each node's own affair.
 *
 * - It is valid in the cluster, but awaits a rebuild on this node.  Such an index has indcheckxmin
 *   set, which otherwise means nothing for an invalid index.  It is either still to be built in the
 *   background (tables/indexes/index_builder.h), or was invalidated when it rejected a committed row, because
 *   a function that it calls differs from that on the other nodes.  Without a unique or exclusion
 *   index, this node would propose rows that the others reject, so the table accepts no writes here.
 *
 * - An interrupted REINDEX CONCURRENTLY has left it on this node: either the new index or the one
 *   that it replaced.  These leftovers are recognized by the names that PostgreSQL gives them.
 *
 * Process: any with a database connection, inside a transaction.
 */
#ifndef QUORUM_INVALID_INDEXES_H
#define QUORUM_INVALID_INDEXES_H

#include "postgres.h"

#include "catalog/pg_index.h"
#include "nodes/pg_list.h"
#include "utils/relcache.h"

/* The first that applies counts. */
typedef enum IndexState
{
	INDEX_MISSING,				/* dropped, or no index */
	INDEX_VALID,
	INDEX_INVALIDATED,			/* unique or exclusion, and waits for the user's REINDEX */
	INDEX_LEFTOVER,				/* of REINDEX CONCURRENTLY or the index builder, to be dropped */
	INDEX_UNBUILT,				/* waits for the index builder */
	INDEX_INCOMPLETE,			/* partitioned, so its validity follows from its partitions */
	INDEX_MAYBE_FAILED,			/* plain, not maintained, and calls user-defined functions: it looks
								 * the same if it has failed on this node alone */
	INDEX_LEFT_INVALID			/* by CONCURRENTLY; on all nodes, if its schema is replicated */
} IndexState;

typedef struct InvalidIndex
{
	Oid			index;
	Oid			table;
	Oid			schema;
	NameData	name;			/* the OID changes if a statement creates the index again */
	bool		is_unique;
} InvalidIndex;

/* ---- the state of one index ---- */

/* Takes ACCESS SHARE on the index for a moment. */
extern IndexState index_state(Oid index);

/* Is it known to be invalid on all nodes? */
extern bool index_is_left_invalid(Oid index);

/* Is it a unique or exclusion index that is invalidated or not built yet?  Needs no lock. */
extern bool unique_index_is_invalidated(const FormData_pg_index *index);

extern bool is_leftover_name(const char *name);

/* Has the current transaction created the index, or changed its state? */
extern bool index_state_is_uncommitted(Oid index);

/*
 * Does the table have a valid index with the same definition?  That is the case for an index that
 * REINDEX CONCURRENTLY has replaced, briefly or after a crash.
 */
extern bool index_is_replaced(Relation table, Relation index);

/* ---- lists of InvalidIndex, in replicated schemas; leftovers also of marked tables ---- */

/*
 * Those that were invalid before this command of the current transaction, unless they await a rebuild.
 * Includes what REINDEX CONCURRENTLY works on, and plain indexes that have failed on this node alone.
 */
extern List *invalid_indexes_before(CommandId command);
extern List *leftover_indexes_before(CommandId command);

/* The leftovers in the database, and those of one table, whether it is replicated or not. */
extern List *leftover_indexes(void);
extern List *leftover_indexes_of(Oid table);

/* ---- changes ---- */

/* Unless it is still maintained, no query may be using it. */
extern void index_leave_invalid(Oid index, bool is_maintained);

/* The transaction must hold an exclusive lock on the index's table. */
extern void leftover_index_drop(Oid index);

/*
 * A command that rewrites a table rebuilds its leftovers too, and marks them valid.  A unique one would
 * then reject committed rows after the index that it duplicates is dropped.  So list the leftovers
 * as of the time when a rewrite had its lock, and pass them here: this drops those that have become valid.
 */
extern void leftover_indexes_drop_rebuilt(List *leftovers);

#endif							/* QUORUM_INVALID_INDEXES_H */
