/*
 * key_confirmations.h
 *	  Ends deadlocks between transactions that are being confirmed for foreign keys.
 *
 * Such a transaction holds row locks on its origin, and a streaming worker takes the same on each node
 * that confirms it.  Two of them can therefore wait for each other on different nodes, which no server
 * sees.  A worker that has confirmed must keep its locks, so it is the waiting one that gives way, and
 * only to a transaction with a lower group number.  All nodes agree on that order, so no cycle lasts
 * and one of the two goes on ("wait-die").
 *
 * Locks: none of its own.
 */
#ifndef QUORUM_KEY_CONFIRMATIONS_H
#define QUORUM_KEY_CONFIRMATIONS_H

#include "postgres.h"

#include "base/util/lock_blockers.h"
#include "base/util/shared_area.h"

extern const SharedArea key_confirmations_area;

/* The current local transaction works for that group of chunks, as its writer or as a streaming worker. */
extern void key_confirmation_begin(uint64 group);

/* For a streaming worker that waits for a lock.  Safe in a signal handler. */
extern bool key_confirmation_must_give_way(void);

/* ---- lock watcher ---- */

extern bool transaction_is_key_confirmation(VirtualTransactionId vxid);

/* Decides for each blocked worker.  It also gives way to a blocker for which `comes_first` is true. */
extern void key_confirmations_settle(bool (*comes_first) (const Blocker *blocker));

#endif							/* QUORUM_KEY_CONFIRMATIONS_H */
