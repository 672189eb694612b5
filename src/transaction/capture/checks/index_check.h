/*
 * index_check.h
 *	  Checks that other nodes can index a table's rows as this node does.  Runs in client backends.
 *
 * A function used by an index may depend on its creator's search path or settings.  Apply evaluates
 * it with fixed settings, as the table's owner, and has to invalidate the index if that fails.  So
 * it is evaluated that way here first: when a table is marked or adopted, when a transaction has
 * created an index or changed one of its functions, and for each row that is written.
 */
#ifndef QUORUM_INDEX_CHECK_H
#define QUORUM_INDEX_CHECK_H

#include "postgres.h"

#include "access/xact.h"
#include "catalog/objectaccess.h"
#include "executor/tuptable.h"
#include "utils/relcache.h"

typedef struct IndexCheck IndexCheck;

/* Returns NULL if no index needs the check.  Raises an error if one cannot be built elsewhere. */
extern IndexCheck *index_check_begin(Relation relation);
extern void index_check_row(IndexCheck *check, TupleTableSlot *row);
extern void index_check_end(IndexCheck *check);

/* All of that, with the table's first rows. */
extern void index_check_sample(Relation relation);

/* For a row that is inserted, or is the result of an update. */
extern void index_check_new_row(Relation relation, TupleTableSlot *row);

/* Steps of hooks.c. */
extern void index_check_note_access(ObjectAccessType access, Oid class_id, Oid object_id, void *argument);
extern void index_check_xact(XactEvent event);

#endif							/* QUORUM_INDEX_CHECK_H */
