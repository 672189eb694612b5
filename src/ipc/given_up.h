/*
 * given_up.h
 *	  Write sets whose backend gave them up after they had been proposed: which of them may still take effect here.
 *
 * PostgreSQL's locks keep the transactions of a node apart from each other, and an entry may say so to be spared (WRITESET_APART).  But a write set that was
 * given up has lost its locks while its entry is on its way.  Two rules make up for that, and are proved by test/unit/test_certified_transactions.c:
 *	 - who has a whole table among his keys, which may stand for rows that are not listed, is spared only if none is on its way;
 *	 - anybody else, only if none that has a whole table is.
 * On its way means: neither applied here nor known to take no effect.
 *
 * All of it under the proposal queue's spinlock.
 */
#ifndef QUORUM_GIVEN_UP_H
#define QUORUM_GIVEN_UP_H

#include "postgres.h"

/* Client backend, of a write set that it has submitted: it has a whole table among its keys. */
extern void given_up_note_whole_table(int slot);

/* Is something on its way that was given up?  Of all, or of those that have a whole table. */
extern bool given_up_is_under_way(bool only_whole_tables);

/* Consensus worker: all that this start has proposed before that sequence was delivered; 0: all of it. */
extern void given_up_settle(uint64 oldest_sequence);

#endif							/* QUORUM_GIVEN_UP_H */
