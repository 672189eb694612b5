/*
 * number_shares.h
 *	  Where each node writes: its share of the numbers that the sequences of replicated tables give, so that nodes which insert at once never draw the same one.
 *
 * The numbers are dealt out in turn.  With four shares the first node draws 1, 5, 9, …, the second one 2, 6, 10, …, wherever the sequence starts: so it does no harm if that
 * differs between the nodes.  A member's share is its place in the configuration (member_config.h), and there are as many as the highest place takes, rounded up to a power of
 * two: when they are doubled, each node goes on with half of what it had.  Where one node writes, it has all numbers.
 *
 * What share a sequence gives stands in its own definition, so it survives whatever that survives: a crash, a dump, pg_upgrade.  INCREMENT BY is the number of shares, START WITH the
 * share's first number, and MAXVALUE is the last one below the type's that is whole steps from the START WITH of the whole.  Nothing else looks like that.  A sequence is shared out if it counts by one
 * to the end of its type; one that somebody defines otherwise, before or afterwards, is left alone.
 *
 * Process: each says.  Inside a transaction, but for the first two.
 */
#ifndef QUORUM_NUMBER_SHARES_H
#define QUORUM_NUMBER_SHARES_H

#include "postgres.h"

#include "catalog/pg_sequence.h"

#include "base/util/shared_area.h"

#define NUMBER_SHARE_STEPS_BEHIND 32	/* so far a sequence may stay behind the others' */

/* Consensus worker: which place this node has, from 1 on, and the highest of all members. */
extern void number_share_publish(int highest_place, int place);

/*
 * Apply worker, in each turn of its loop, outside of a transaction.  Reconciles the sequences with
 * this node's share at the worker's start, when the share has changed, and after every commit that
 * defined one.  A locked table is tried again, so the second function shortens the worker's sleep.
 */
extern void number_shares_follow(void);
extern long number_shares_timeout_ms(long timeout_ms);

/* Has the current transaction called number_shares_begin() for a sequence, or altered one? */
extern bool number_shares_are_defined_here(void);

/* Client backend, before it proposes: raises 40001 if such a transaction used an outdated share. */
extern void number_shares_check_definitions(void);

/* After a replicated commit has become visible and has sent its invalidations. */
extern void number_shares_at_commit(void);

/*
 * A joining node's share was drawn from by others until its admission, and a physical copy even begins
 * with its source's share.  So until it has applied the log up to there and all sequences have followed,
 * it moves them past every value that it sees, and commits no transaction that has used one.
 *
 * The apply worker begins that before the node can commit, and may try to end it in each turn of its loop.
 */
extern void number_shares_begin_join(void);
extern void number_shares_end_join(void);
extern bool number_shares_are_joining(void);

/* Client backend, at COMMIT: raises 40001 if the transaction began before that had ended. */
extern void number_shares_check_joined(Oid sequence);

/* By whoever begins to replicate the table here, or gives it sequences, or has ended that; he holds a strong lock of it.  True: some give another share now. */
extern bool number_shares_begin(Oid relid);
extern void number_shares_end(Oid relid);

/* False: number_shares_begin() would change no sequence of the database.  Locks none of them. */
extern bool number_shares_may_differ(void);

/*
 * Client backend, before the commit of a transaction with setval() or ALTER SEQUENCE, and the apply worker after the latter: what it left at a number of another node goes on to an own one, and a definition that it
 * changed gives this node's share again.
 */
extern void number_shares_settle(void);

/* ---- for sequences.c ---- */

/* Does it give a share, and not all numbers? */
extern bool number_share_is_part(Form_pg_sequence form);

/* Where it has to be at least when another node's is at that value. */
extern int64 number_share_least(Form_pg_sequence form, int64 value);

/* The first of its own numbers there or behind; the value itself if it has none left. */
extern int64 number_share_next(Form_pg_sequence form, int64 value);

/*
 * Client backend, before the commit, of one that it has drawn from: if the share was changed meanwhile it may be at a number of another node.  Then it goes on to its own.  Returns
 * where it is.
 */
extern int64 number_share_keep(Oid sequence, int64 value);

/* No row that this node has seen has a number behind it. */
extern int64 number_share_beyond_all(Oid sequence, int64 value);

extern const SharedArea number_shares_area;

/* The node belongs to no cluster, so it has no share. */
extern void number_shares_forget(void);

#endif							/* QUORUM_NUMBER_SHARES_H */
