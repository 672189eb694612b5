/*
 * piece_groups.h
 *	  Which large transactions are on their way through the log: groups of pieces whose last entry has not come yet.
 *
 * A transaction that does not fit into one entry is proposed in *pieces*, which take no effect by themselves, and one last entry, which is certified and
 * decides (writeset.h).  Whoever reads the log in order and notes each entry here finds the same as every other node: whether the last entry has all of its
 * pieces, and from where on the log has to be kept for those that are still to come.
 *
 * A group is over when its last entry comes, or when that can't come any more:
 *	 - its sender says so;
 *	 - an entry of a newer start of its node comes: what an older start proposed takes no effect behind that;
 *	 - so much of the log has come since its newest piece or request that nobody need keep it for longer (PIECE_GROUPS_DISTANCE).
 * A last entry whose group is over is rejected.  All of it follows from the log alone, so its bounds are a part of the protocol.
 *
 * Pure: only C standard headers, no allocation.
 */
#ifndef QUORUM_PIECE_GROUPS_H
#define QUORUM_PIECE_GROUPS_H

#include <stdbool.h>
#include <stdint.h>

#ifndef PIECE_GROUPS_CAPACITY	/* tests use less */
#define PIECE_GROUPS_CAPACITY 1024	/* at one time, of all nodes */
#define PIECE_GROUPS_DISTANCE ((uint64_t) 1 << 30)	/* bytes of the log that may follow a piece before the next one of its group */
#endif
#define PIECE_GROUPS_ENTRY_BYTES 256	/* what each entry counts beside its value */

typedef struct PieceGroupId
{
	uint32_t	origin;			/* node … */
	uint64_t	incarnation;	/* … and its start that proposed them */
	uint64_t	number;			/* random */
} PieceGroupId;

typedef struct PieceGroup
{
	PieceGroupId id;
	uint32_t	piece_count;
	uint64_t	first_index;
	uint64_t	newest_index;
	uint64_t	newest_place;	/* see PieceGroups.place */
} PieceGroup;

typedef struct PieceGroups
{
	uint64_t	place;			/* in the log, in bytes since pieces came into use */
	uint32_t	count;
	PieceGroup	groups[PIECE_GROUPS_CAPACITY];
} PieceGroups;

/* Each entry that is no duplicate, in log order, before what else is to be noted of it.  origin 0: it has no proposer. */
extern void piece_groups_pass(PieceGroups *groups, uint32_t origin, uint64_t incarnation, uint32_t length);

/* The entry is a piece.  False: there are too many groups, and it belongs to none. */
extern bool piece_groups_add(PieceGroups *groups, PieceGroupId id, uint64_t index);

/* The entry asks replicas to confirm the group, which may take long: the distance counts from here. */
extern void piece_groups_keep(PieceGroups *groups, PieceGroupId id);

/* The entry says that no more pieces come. */
extern void piece_groups_give_up(PieceGroups *groups, PieceGroupId id);

/*
 * The entry is the last one of a group.  Returns the index of the group's newest piece; 0: the group was over before, or has not so many pieces, and the
 * entry is to be rejected.
 */
extern uint64_t piece_groups_end(PieceGroups *groups, PieceGroupId id, uint32_t piece_count);

/* Of the oldest group that is not over; 0: there is none. */
extern uint64_t piece_groups_first_index(const PieceGroups *groups);

#endif							/* QUORUM_PIECE_GROUPS_H */
