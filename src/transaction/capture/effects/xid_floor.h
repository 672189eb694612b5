/*
 * xid_floor.h
 *	  Keeps transaction IDs from going back on the primary at a failover.
 *
 * Outboxes and queues store pg_current_xact_id() in rows, and read the rows in that order.  But each
 * node has a counter of its own, and a replica uses fewer IDs than the primary because it applies
 * entries in batches.  So each write set of the primary ends with its next ID, and the other nodes
 * skip ahead of that before they commit the entry.
 *
 * A large gap, as on a node that joins an old cluster, takes minutes to close and may have to wait
 * for autovacuum.  The target is then stored as the node's "floor", and the apply worker works toward
 * it when idle.  If the node becomes the primary meanwhile, the functions that would show a client an
 * ID below the floor fail; all other work goes on.
 */
#ifndef QUORUM_XID_FLOOR_H
#define QUORUM_XID_FLOOR_H

#include "postgres.h"

#include "lib/stringinfo.h"

#include "base/util/shared_area.h"
#include "log/entries/writeset.h"

/* Replicas stay this far ahead, for IDs that the primary hands out after its last entry. */
#define XID_MARGIN 10000

extern const SharedArea xid_floor_area;

/* Append WRITESET_NEXT_XID if needed: to a write set, which counts the result, or to a copy. */
extern uint32 xid_floor_put(StringInfo payload);
extern void xid_floor_put_in_copy(StringInfo frame);

/* Call inside the transaction that applies the entry, or installs the copy. */
extern void xid_floor_apply(uint64 wanted, bool is_own);
extern void xid_floor_apply_from_copy(WriteSetReader *frame);

/* The apply worker loads the floor when it starts, outside a transaction. */
extern void xid_floor_load(void);

/* Lower IDs may be from another primary, or from before the server's start. */
extern uint64 xid_floor_first_own(void);

/* The idle apply worker takes a step, outside a transaction, and then sleeps this long (-1: no limit). */
extern void xid_floor_catch_up(void);
extern long xid_floor_timeout_ms(void);

/* The number of IDs by which this node is below its floor. */
extern uint64 xid_floor_lag(void);

/* Before a function is called: refuses those that would return an ID below the floor. */
extern void xid_floor_note_function(Oid function);

#endif							/* QUORUM_XID_FLOOR_H */
