/*
 * idle_abort.h
 *	  A doomed transaction is aborted while its session waits for the client, and the session lives on.  Process: client backend.
 */
#ifndef QUORUM_IDLE_ABORT_H
#define QUORUM_IDLE_ABORT_H

#include "access/xact.h"

/* Call in _PG_init, after whatever else has a hook for utility statements: it must see a COMMIT first. */
extern void idle_abort_init(void);

/* Call when a statement of a doomed transaction is reported as cancelled, before the server's main loop aborts it. */
extern void idle_abort_cancelled(void);

/* Called by hooks.c at the events of each transaction. */
extern void idle_abort_xact(XactEvent event);
extern void idle_abort_subxact(SubXactEvent event, SubTransactionId id, SubTransactionId parent_id);

#endif							/* QUORUM_IDLE_ABORT_H */
