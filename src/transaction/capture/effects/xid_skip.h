/*
 * xid_skip.h
 *	  Advances the server's transaction ID counter without running a transaction for each ID.
 */
#ifndef QUORUM_XID_SKIP_H
#define QUORUM_XID_SKIP_H

#include "postgres.h"

/* The next full transaction ID. */
extern uint64 xid_next(void);

/*
 * Call inside a transaction.  Advances the counter to the target or slightly beyond.  Returns false if
 * it stopped short, because autovacuum has to freeze first or a logical slot is building its snapshot.
 * The skip is durable once any later WAL record is.
 */
extern bool xid_skip_to(uint64 target);

#endif							/* QUORUM_XID_SKIP_H */
