/*
 * hot_keys.h
 *	  The rows on which writers of different nodes collide, or nearly do.  Only these are claimed
 *	  (row_claims.h), because a claim costs a follower a round trip.
 *
 * Every node finds them in the log.  A key becomes hot when an entry loses it, or when two writes in a row
 * are near misses.  It stays hot for five seconds after the last loss or near miss.  A near miss follows
 * another node's write so closely that a transaction a few times as long would have lost.  That is measured
 * in log entries, so it adapts to the distance and to the load.
 *
 * This is only a hint: no verdict depends on it, and the nodes need not agree.
 *
 * Locks: none.  A torn read costs at most one needless or missed claim.
 */
#ifndef QUORUM_HOT_KEYS_H
#define QUORUM_HOT_KEYS_H

#include "postgres.h"

#include "base/util/shared_area.h"
#include "log/entries/certifier.h"
#include "log/entries/writeset.h"

extern const SharedArea hot_keys_area;

/* The consensus worker calls this for each entry that has committed or lost a conflict. */
extern void hot_keys_note_entry(uint64 index, uint32 origin, const WriteSetHeader *header,
								const CertifierVerdict *verdict);

/* If this is false, no key needs to be hashed. */
extern bool hot_keys_exist(void);

/* The hash is the one in the log. */
extern bool key_is_hot(uint64 hash);

#endif							/* QUORUM_HOT_KEYS_H */
