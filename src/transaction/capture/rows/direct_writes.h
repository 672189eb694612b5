/*
 * direct_writes.h
 *	  Finds the changes that an extension has made to its own tables from C, past all triggers.
 *
 * Process: client backend.
 */
#ifndef QUORUM_DIRECT_WRITES_H
#define QUORUM_DIRECT_WRITES_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "utils/relcache.h"

#include "transaction/capture/rows/written_tables.h"

/* The table's changes up to the current command are accounted for.  InvalidOid: those of all tables. */
extern void direct_writes_exclude(Oid relid);

/*
 * Call before each statement.  Returns false if the transaction has written no table of an
 * extension, but may return true all the same.  The cost does not grow with the tables written.
 */
extern bool direct_writes_are_possible(void);

/* One of the two rows is NULL. */
typedef void (*DirectWriteVisitor) (Relation relation, TupleTableSlot *old_row, TupleTableSlot *new_row);

/*
 * If later changes to tables of extensions account for exactly those counts, visits their net effect,
 * deletions first, excludes them, and returns true.  No statement that changes rows may be running.
 */
extern bool direct_writes_visit(RowCounts uncaptured, DirectWriteVisitor visitor);

/* When a subtransaction aborts: takes back its exclusions, as the write set does its changes. */
extern void direct_writes_roll_back(SubTransactionId id);

/* When a subtransaction commits or aborts. */
extern void direct_writes_end_level(int nest_level);

/* At the end of the transaction. */
extern void direct_writes_reset(void);

#endif							/* QUORUM_DIRECT_WRITES_H */
