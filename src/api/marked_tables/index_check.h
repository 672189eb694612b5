/*
 * index_check.h
 *	  Checks that other nodes can index a table's rows as this node does.  Runs in the client
 *	  backend that calls quorum.replicate().
 *
 * A function used by an index may depend on its creator's search path or settings.  Other nodes
 * evaluate it with their own settings, as the table's owner.  So it is evaluated that way here,
 * once for each copied row.
 */
#ifndef QUORUM_INDEX_CHECK_H
#define QUORUM_INDEX_CHECK_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "utils/relcache.h"

typedef struct IndexCheck IndexCheck;

/* Returns NULL if no index needs the check.  Raises an error if one cannot be built elsewhere. */
extern IndexCheck *index_check_begin(Relation relation);
extern void index_check_row(IndexCheck *check, TupleTableSlot *row);
extern void index_check_end(IndexCheck *check);

#endif							/* QUORUM_INDEX_CHECK_H */
