/*
 * contested_keys.h
 *	  Lets a node that keeps losing a row go next, in multi-primary mode.
 *
 * The leader's writers see each commit first, so on a hot row they would win every conflict.  All
 * nodes see in the log who has lost which key.  After a node's second loss in a row, the others hold
 * back their writes of that key until it has committed, or its client has had time for a retry.
 *
 * This is only a hint before proposing: no verdict depends on it.  A transaction that apply aborts
 * before its COMMIT is not in the log, and does not count as a loss.
 *
 * Locks: none.  A torn read costs at most one needless or missed wait.
 */
#ifndef QUORUM_CONTESTED_KEYS_H
#define QUORUM_CONTESTED_KEYS_H

#include "postgres.h"

#include "base/util/shared_area.h"

extern const SharedArea contested_keys_area;

/* The consensus worker calls these for the key that an entry has lost, and each key of one that commits. */
extern void contested_key_note_loss(uint64 hash, uint32 node_id);
extern void contested_key_note_commit(uint64 hash, uint32 node_id);

/*
 * Waits, interruptibly, while another node is owed this key of that table.  *began_us is 0 for a
 * transaction's first key, and limits the sum of its waits.
 */
extern void contested_key_wait(uint64 hash, Oid relid, int64 *began_us);

#endif							/* QUORUM_CONTESTED_KEYS_H */
