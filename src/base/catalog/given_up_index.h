/*
 * given_up_index.h
 *	  A unique index of a replicated table, or one of an exclusion constraint, that could not take an agreed row here, because a function that it calls is another one than on the other nodes.
 *
 * Without it this node would propose rows that the others refuse, so the table takes no writes here until REINDEX has built it anew.  How it is known from the remains of
 * CREATE INDEX CONCURRENTLY: those never have indcheckxmin, which means nothing of an index that is not valid.
 *
 * A plain index with indcheckxmin that is neither valid nor ready is to be built beside the log (tables/index_builder.h); so is a unique one that calls no function of
 * users, for that is never given up.  Until then the table takes no writes here, either.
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

/* Is it to be built beside the log? */
extern bool index_is_unbuilt(Relation index);

/* Has the table a valid one that is the same?  So it is, for a moment or after a crash, with what REINDEX CONCURRENTLY has replaced. */
extern bool index_is_replaced(Relation table, Relation index);

#endif							/* QUORUM_GIVEN_UP_INDEX_H */
