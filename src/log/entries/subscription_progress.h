/*
 * subscription_progress.h
 *	  Records a subscription's position on its publisher in the log entry of each transaction that
 *	  it receives.
 *
 * PostgreSQL records that position in the WAL, with the local commit.  If a crash loses the commit,
 * the rows are applied again from the log.  Without the position, the subscription would then
 * deliver them a second time.
 *
 * Process: a subscription's worker writes it and the apply worker reads it, inside a transaction.
 */
#ifndef QUORUM_SUBSCRIPTION_PROGRESS_H
#define QUORUM_SUBSCRIPTION_PROGRESS_H

#include "postgres.h"

#include "lib/stringinfo.h"

#include "log/entries/writeset.h"

/*
 * Appends a WRITESET_SUBSCRIPTION operation if the transaction belongs to a subscription.  Returns
 * the number of operations appended.
 */
extern uint32 subscription_progress_put(StringInfo buffer);

/* Applies the body of that operation.  is_own says whether the subscription is this node's. */
extern void subscription_progress_apply(WriteSetReader *reader, bool is_own);

#endif							/* QUORUM_SUBSCRIPTION_PROGRESS_H */
