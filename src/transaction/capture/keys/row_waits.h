/*
 * row_waits.h
 *	  Before a statement locks a hot row, it waits for the writers of that row on other nodes.
 *
 * Process: client backend.
 */
#ifndef QUORUM_ROW_WAITS_H
#define QUORUM_ROW_WAITS_H

#include "postgres.h"

#include "access/xact.h"
#include "nodes/execnodes.h"

/* Call before the server updates or deletes that row. */
extern void row_waits_before_write(Relation relation, ItemPointer row);

/* Call before the node locks the rows that make up this result of its subplan. */
extern void row_waits_before_lock(LockRowsState *node, TupleTableSlot *result);

/* Call before INSERT ... ON CONFLICT DO UPDATE looks for a row that conflicts with this one. */
extern void row_waits_before_upsert(ModifyTableState *node, TupleTableSlot *row);

/* Steps of the transaction callbacks, which release the claims. */
extern void row_waits_xact(XactEvent event);
extern void row_waits_subxact(SubXactEvent event, SubTransactionId id, SubTransactionId parent_id);

#endif							/* QUORUM_ROW_WAITS_H */
