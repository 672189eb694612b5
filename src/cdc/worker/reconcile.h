/*
 * reconcile.h
 *	  Compares this node's slots with the table quorum.slot.  See the README.
 *
 * Process: the slots worker, inside a transaction.
 */
#ifndef QUORUM_RECONCILE_H
#define QUORUM_RECONCILE_H

#include "postgres.h"

#include "cdc/worker/slot_report.h"

/*
 * Creates, moves and drops copies, and answers those who create slots.  Adds to the report what has
 * to change in the table.  The catalog must have all that was committed before this round began.
 */
extern void reconcile_slots(const SlotCatalog *catalog, SlotReport *report);

/* The lowest position that a consumer may still ask for; PG_UINT64_MAX if there is no consumer. */
extern uint64 reconcile_lowest_index(const SlotCatalog *catalog);

/* For a node that serves no cluster slots: drops its copies and its anchor, on this node alone. */
extern void reconcile_drop_all(void);

#endif							/* QUORUM_RECONCILE_H */
