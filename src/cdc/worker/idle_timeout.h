/*
 * idle_timeout.h
 *	  Makes idle_replication_slot_timeout (PostgreSQL 18) count the consumers on all nodes.
 *
 * Process: the slots worker.
 */
#ifndef QUORUM_IDLE_TIMEOUT_H
#define QUORUM_IDLE_TIMEOUT_H

#include "postgres.h"

#include "cdc/slots/slot_catalog.h"

/*
 * Restarts the timeout of the anchor and the copies, unless there are cluster slots and none has a
 * consumer on any node.
 */
extern void idle_timeout_restart(const SlotCatalog *catalog);

#endif							/* QUORUM_IDLE_TIMEOUT_H */
