/*
 * own_indexes.h
 *	  Maintains a replicated table's indexes during apply.  Runs in the apply worker, inside its
 *	  transaction, as the table's owner.
 *
 * A non-unique index is local to its node: a row may be too long for it, or a function that it
 * calls may fail, on this node only.  Such an index does not stop apply.  It is marked invalid with
 * a warning, and the row is applied.
 *
 * Unique indexes are the same on all nodes, so certified rows satisfy them.  The exception is an
 * index that calls a user-defined function, which may be defined differently here.  Such an index
 * is also marked invalid, and the table accepts no writes on this node until it is rebuilt
 * (base/catalog/invalid_indexes.h).
 */
#ifndef QUORUM_OWN_INDEXES_H
#define QUORUM_OWN_INDEXES_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "nodes/execnodes.h"

#include "base/util/compat.h"

/* Replaces ExecOpenIndices().  Returns, for each index, whether it may be invalidated. */
extern bool *own_indexes_open(ResultRelInfo *table);

/* Replaces ExecInsertIndexTuples(). */
extern void own_indexes_insert(ResultRelInfo *table, const bool *are_own, TupleTableSlot *row,
							   EState *estate, bool is_update, ConcernedIndexes concerned);

/*
 * For parallel apply, where a unique value may reach its new row before it has left the old one.  From
 * now on a duplicate is no error, except in a primary key: the callback has to check it again later.
 */
typedef void (*DeferredCheck) (Relation index, ItemPointer row);
extern void own_indexes_defer_unique_checks(DeferredCheck callback);

/*
 * Call after an error, outside any transaction.  Returns true if a local index rejected a row.  The
 * caller then retries immediately, and that attempt marks the index invalid.  is_passing says that
 * the error may be transient, like a full disk.
 */
extern bool own_indexes_blame(const ErrorData *error, bool is_passing);

/* Call after an error that is ignored, as in a repair, so that the index is not blamed for the next. */
extern void own_indexes_forget_error(void);

/* Call after a dry run, which must not cause any index to be invalidated. */
extern void own_indexes_forget_blame(void);

/* Call after the commit of a transaction that applied rows, which made its invalidations final. */
extern void own_indexes_note_commit(void);

#endif							/* QUORUM_OWN_INDEXES_H */
