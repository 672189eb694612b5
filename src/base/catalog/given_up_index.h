/*
 * given_up_index.h
 *	  Indexes of replicated tables that are valid in the cluster, but invalid on this node.
 *
 * A unique or exclusion index is marked invalid ("given up") if it rejects a committed row here,
 * because a function that it calls differs from that on the other nodes.  Without the index, this
 * node would propose rows that the others reject, so the table accepts no writes here until REINDEX
 * has rebuilt it.  Such an index has indcheckxmin set, which otherwise means nothing for an invalid
 * index.  That distinguishes it from the leftovers of CREATE INDEX CONCURRENTLY, which never have
 * the flag.
 *
 * The same flags on a non-unique index mean that it is waiting to be built in the background
 * (tables/index_builder.h).  So do those on a unique index that calls no user-defined function,
 * since such an index is never given up.  Until it is built, the table accepts no writes here
 * either.
 *
 * Process: any with a database connection.
 */
#ifndef QUORUM_GIVEN_UP_INDEX_H
#define QUORUM_GIVEN_UP_INDEX_H

#include "postgres.h"

#include "catalog/pg_index.h"
#include "utils/relcache.h"

static inline void
unique_index_give_up(Form_pg_index index)
{
	index->indisvalid = index->indisready = false;
	index->indcheckxmin = true;
}

/* Is it valid in the cluster, but given up or not built yet on this node? */
static inline bool
index_awaits_rebuild(const FormData_pg_index *index)
{
	return index->indislive && !index->indisvalid && !index->indisready && index->indcheckxmin;
}

static inline bool
unique_index_is_given_up(const FormData_pg_index *index)
{
	return (index->indisunique || index->indisexclusion) && index_awaits_rebuild(index);
}

/* Is the index waiting to be built in the background? */
extern bool index_is_unbuilt(Relation index);

/*
 * Does the table have a valid index with the same definition?  That is the case for an index that
 * REINDEX CONCURRENTLY has replaced, briefly or after a crash.
 */
extern bool index_is_replaced(Relation table, Relation index);

#endif							/* QUORUM_GIVEN_UP_INDEX_H */
