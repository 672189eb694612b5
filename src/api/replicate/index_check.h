/*
 * index_check.h
 *	  Can the rows of a table be indexed on another node as they are here?  Process: client backend of quorum.replicate().
 *
 * A function that an index calls may work only with the search path or the settings of those who made it.  Other nodes compute it with settings of their own, as
 * the owner of the table.  So it is computed once like that here, for each row that is copied.
 */
#ifndef QUORUM_INDEX_CHECK_H
#define QUORUM_INDEX_CHECK_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "utils/relcache.h"

typedef struct IndexCheck IndexCheck;

/* NULL: no index computes anything.  ERROR if one can't be built elsewhere. */
extern IndexCheck *index_check_begin(Relation relation);
extern void index_check_row(IndexCheck *check, TupleTableSlot *row);
extern void index_check_end(IndexCheck *check);

#endif							/* QUORUM_INDEX_CHECK_H */
