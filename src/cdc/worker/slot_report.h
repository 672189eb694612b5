/*
 * slot_report.h
 *	  What a node tells the cluster about its slots.  In single-primary mode only the leader can
 *	  write, so the report goes to quorum.record_slots() there.
 *
 * Process: the slots worker, inside a transaction.
 */
#ifndef QUORUM_SLOT_REPORT_H
#define QUORUM_SLOT_REPORT_H

#include "postgres.h"

#include "cdc/slots/slot_catalog.h"

typedef struct SlotReport
{
	List	   *created;		/* ServerSlot */
	List	   *advanced;		/* ServerSlot, confirmed beyond its row */
	List	   *dropped;		/* ClusterSlot */
	List	   *node_slots;		/* NodeSlot: these replace the node's rows in quorum.node_slot */
} SlotReport;

/* This node has no copy of the slot, for that reason. */
extern void slot_report_add_problem(SlotReport *report, const ClusterSlot *row, const char *problem);

/* Adds the slots that the server has now. */
extern void slot_report_add_slots(SlotReport *report, const SlotCatalog *catalog);

/* Does it say more than new positions and sizes? */
extern bool slot_report_has_news(const SlotReport *report, const SlotCatalog *catalog);

/* Raises an error if it fails.  On the leader, it takes effect when the transaction commits. */
extern void slot_report_send(const SlotReport *report);

#endif							/* QUORUM_SLOT_REPORT_H */
