/*
 * own_indexes.h
 *	  The indexes of a replicated table while rows are applied to it.  Process: apply worker, inside its transaction, as the owner of the table.
 *
 * A plain index is a node's own: a row may be too long for it, or a function that it calls may fail, here alone.  Such an index does not stand in the way: it is marked
 * invalid, and told, and the row is applied.
 *
 * Unique indexes are the same on all nodes, and what the quorum agreed on fits them; but for those that call functions of users, who may have made another function of
 * that name here.  Then the index is given up, too, and the table takes no writes on this node until it is rebuilt (base/catalog/given_up_index.h).
 */
#ifndef QUORUM_OWN_INDEXES_H
#define QUORUM_OWN_INDEXES_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "nodes/execnodes.h"

#include "base/util/compat.h"

/* In place of ExecOpenIndices(), in the executor's state of the table.  Returns which of them may be given up. */
extern bool *own_indexes_open(ResultRelInfo *table);

/* In place of ExecInsertIndexTuples(). */
extern void own_indexes_insert(ResultRelInfo *table, const bool *are_own, TupleTableSlot *row, EState *estate, bool is_update, ConcernedIndexes concerned);

/*
 * For parallel apply, where a unique value may reach its new row before it has left the old one.  From
 * now on a duplicate is no error, except in a primary key: the callback has to check it again later.
 */
typedef void (*DeferredCheck) (Relation index, ItemPointer row);
extern void own_indexes_defer_unique_checks(DeferredCheck callback);

/*
 * After an error, outside of any transaction: was it a node's own index that could not take a row?  Then the next attempt marks it invalid, and succeeds; the caller
 * begins it at once.  is_passing: it may go by itself, as a full disk does.
 */
extern bool own_indexes_blame(const ErrorData *error, bool is_passing);

/* After an error that nothing follows from, as in a repair: the next one must not be taken for that of the index. */
extern void own_indexes_forget_error(void);

/* After a dry run: no index is to be given up because of it. */
extern void own_indexes_forget_blame(void);

/* After the commit of a transaction that applied rows: what it gave up stays so. */
extern void own_indexes_note_commit(void);

#endif							/* QUORUM_OWN_INDEXES_H */
