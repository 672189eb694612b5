/*
 * chunk_groups.h
 *	  Tracks the streamed transactions in progress: groups of chunks whose final entry has not
 *	  arrived.
 *
 * A transaction that does not fit into one entry is proposed as chunks, which have no effect by
 * themselves, and a final entry, which is certified and decides the outcome (writeset.h).  Every
 * node passes each entry to this module in log order.  So all nodes agree on whether a final entry
 * has all its chunks, and on how much log must be kept for the open groups.
 *
 * A group ends with its final entry, or when that can no longer take effect:
 *	 - its sender cancels it;
 *	 - an entry from a newer incarnation of its node arrives, after which the older incarnation's
 *	   proposals have no effect;
 *	 - more than CHUNK_GROUPS_DISTANCE bytes of log follow its newest chunk or request, which limits
 *	   how much log must be kept.
 *
 * A final entry whose group has ended is rejected.  All this follows from the log alone, so the
 * limits are part of the protocol.
 *
 * Pure: only C standard headers, no allocation.
 */
#ifndef QUORUM_CHUNK_GROUPS_H
#define QUORUM_CHUNK_GROUPS_H

#include <stdbool.h>
#include <stdint.h>

#ifndef CHUNK_GROUPS_CAPACITY	/* tests use smaller limits */
#define CHUNK_GROUPS_CAPACITY 1024	/* open groups in the whole cluster */

/* Bytes of log allowed between two chunks of a group. */
#define CHUNK_GROUPS_DISTANCE ((uint64_t) 1 << 30)
#endif
#define CHUNK_GROUPS_ENTRY_BYTES 256	/* counted for each entry in addition to its value */

typedef struct ChunkGroupId
{
	uint32_t	origin;			/* the node that proposed the chunks */
	uint64_t	incarnation;	/* that node's incarnation */
	uint64_t	number;			/* random */
} ChunkGroupId;

typedef struct ChunkGroup
{
	ChunkGroupId id;
	uint32_t	chunk_count;
	uint64_t	first_index;
	uint64_t	newest_index;
	uint64_t	newest_place;	/* see ChunkGroups.place */
} ChunkGroup;

typedef struct ChunkGroups
{
	uint64_t	place;			/* log position, in bytes since chunks came into use */
	uint32_t	count;
	ChunkGroup	groups[CHUNK_GROUPS_CAPACITY];
} ChunkGroups;

/*
 * Call for each entry that is not a duplicate, in log order, before the functions below.  origin is
 * 0 if the entry has no proposer.
 */
extern void chunk_groups_pass(ChunkGroups *groups, uint32_t origin, uint64_t incarnation, uint32_t length);

/* Records a chunk.  Returns false, and ignores it, if it would open one group too many. */
extern bool chunk_groups_add(ChunkGroups *groups, ChunkGroupId id, uint64_t index);

/* Records a request or a keepalive.  The replicas may take long, so the distance counts from here. */
extern void chunk_groups_keep(ChunkGroups *groups, ChunkGroupId id);

/* Records that the sender has canceled the group. */
extern void chunk_groups_cancel(ChunkGroups *groups, ChunkGroupId id);

/*
 * Ends a group at its final entry, and returns the index of its newest chunk.  Returns 0 if the
 * group had already ended or has a different number of chunks; the entry must then be rejected.
 */
extern uint64_t chunk_groups_end(ChunkGroups *groups, ChunkGroupId id, uint32_t chunk_count);

/* Returns the first index of the oldest open group, or 0 if there is none. */
extern uint64_t chunk_groups_first_index(const ChunkGroups *groups);

#endif							/* QUORUM_CHUNK_GROUPS_H */
