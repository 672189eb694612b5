/*
 * subscription_progress.h
 *	  How far a subscription of this node is on its publisher, in the entry of the transaction that came from there.
 *
 * The server notes that in its WAL, with the local commit.  If a crash takes that back, the rows come again by the log; without its progress the subscription would
 * bring them once more.  Process: a subscription's worker writes, the apply worker reads; inside a transaction.
 */
#ifndef QUORUM_SUBSCRIPTION_PROGRESS_H
#define QUORUM_SUBSCRIPTION_PROGRESS_H

#include "postgres.h"

#include "lib/stringinfo.h"

#include "log/entries/writeset.h"

/* Appends an operation WRITESET_SUBSCRIPTION if the transaction is one of a subscription; returns how many. */
extern uint32 subscription_progress_put(StringInfo buffer);

/* is_own: the subscription is one of this node. */
extern void subscription_progress_apply(WriteSetReader *reader, bool is_own);

#endif							/* QUORUM_SUBSCRIPTION_PROGRESS_H */
