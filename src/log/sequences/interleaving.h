/*
 * interleaving.h
 *	  Interleaved sequences.  In multi-primary mode, each node takes its own share of the values of
 *	  replicated tables' sequences, so that concurrent inserts never get the same value.
 *
 * Values are assigned round-robin.  With four shares the first node gets 1, 5, 9, ... and the
 * second 2, 6, 10, ..., wherever the sequence starts, so the start may differ between nodes.  A
 * member's share is its place in the configuration (member_config.h).  The number of shares is the
 * highest place, rounded up to a power of two; when it doubles, each node keeps half of its values.
 * In single-primary mode, the primary has all values.
 *
 * A sequence's share is encoded in its own definition, so it survives a crash, a dump and
 * pg_upgrade.  INCREMENT BY is the number of shares, and START WITH is the share's first value.
 * MAXVALUE is the largest value below the type's maximum that is a whole number of steps from the
 * original START WITH.  No ordinary sequence looks like that.  A sequence is interleaved only if it
 * counts by one up to its type's maximum.  One that a user defines differently, before or
 * afterwards, is left alone.
 *
 * Process: stated for each function.  Those that access sequences need a transaction, except
 * interleaving_reconcile().
 */
#ifndef QUORUM_INTERLEAVING_H
#define QUORUM_INTERLEAVING_H

#include "postgres.h"

#include "catalog/pg_sequence.h"

#include "base/util/shared_area.h"

/* Consensus worker: publishes this node's place (from 1) and the highest of all members. */
extern void interleaving_publish(int highest_place, int place);

/* Do several nodes draw values? */
extern bool interleaving_is_in_force(void);

/*
 * Apply worker, in each iteration of its loop, outside of a transaction.  Reconciles the sequences with
 * this node's share at the worker's start, when the share has changed, and after every commit that
 * defined one.  A locked table is tried again, so the second function shortens the worker's sleep.
 */
extern void interleaving_reconcile(void);
extern long interleaving_timeout_ms(long timeout_ms);

/* Has the current transaction called interleaving_begin() for a sequence, or altered one? */
extern bool interleaving_is_defined_here(void);

/* Client backend, before it proposes: raises 40001 if such a transaction used an outdated share. */
extern void interleaving_check_definitions(void);

/* After a replicated commit has become visible and has sent its invalidations. */
extern void interleaving_at_commit(void);
extern void interleaving_at_abort(void);

/* A prepared transaction that was committed without its backend may have defined sequences. */
extern void interleaving_after_orphan(void);

/*
 * Other nodes used a joining node's share until its admission, and a physical copy even starts with
 * its source's share.  So until the node has applied the log up to its admission and adjusted all
 * sequences, it advances them past every value that it sees, and commits no transaction that has
 * used one.
 *
 * The apply worker begins this phase before the node can commit, and may try to end it in each
 * iteration.
 */
extern void interleaving_begin_join(void);
extern void interleaving_end_join(void);
extern bool interleaving_is_joining(void);

/* Client backend, at COMMIT: raises 40001 if the transaction began before that phase ended. */
extern void interleaving_check_joined(Oid sequence);

/*
 * Call the first when a table becomes replicated here or gets new sequences; it returns true if it
 * changed any.  Call the second when the table stops being replicated.  The caller holds a strong
 * lock on the table.
 */
extern bool interleaving_begin(Oid relid);
extern void interleaving_end(Oid relid);

/* Returns false if interleaving_begin() would change no sequence in the database.  Locks none. */
extern bool interleaving_may_differ(void);

/*
 * Moves sequences that were left at another node's value to one of this node's, and restores this
 * node's share in altered definitions.  A client backend calls this before it commits a setval() or
 * ALTER SEQUENCE, and the apply worker after ALTER SEQUENCE.
 */
extern void interleaving_settle(void);

/* ---- for sequences.c ---- */

/* Is the sequence interleaved? */
extern bool sequence_is_interleaved(Form_pg_sequence form);

/* The MAXVALUE that keeps it interleaved when it gets a narrower type. */
extern int64 interleaving_maximum_as(Form_pg_sequence form, Oid type);

/* Returns the last value of the share at or before `value`.  From there the next one is past `value`. */
extern int64 interleaving_lowest_position(Form_pg_sequence form, int64 value);

/* Returns the first value of the share at or after `value`, or `value` itself if none is left. */
extern int64 interleaving_next_value(Form_pg_sequence form, int64 value);

/*
 * Client backend, before commit, for a sequence on which it called nextval().  If the share changed
 * meanwhile, the sequence may be at another node's value, and is advanced to one of this node's.
 * Returns its position.
 */
extern int64 interleaving_realign(Oid sequence, int64 value);

/*
 * Given the sequence's position, returns an upper bound on its values in all rows that this node
 * has seen.
 */
extern int64 interleaving_upper_bound(Oid sequence, int64 value);

extern const SharedArea interleaving_area;

/* The node belongs to no cluster, so it has no share. */
extern void interleaving_forget(void);

#endif							/* QUORUM_INTERLEAVING_H */
