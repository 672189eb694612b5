/*
 * tolerance.h
 *	  What the members' status reports say about the quorum, for quorum.status (P25).
 *
 * Nothing in consensus depends on these answers.  Process: any.  Locks: those of known_nodes.h.
 */
#ifndef QUORUM_TOLERANCE_H
#define QUORUM_TOLERANCE_H

#include "postgres.h"

#include "base/node/shmem.h"

typedef struct Tolerance
{
	bool		has_quorum;
	int			voters_reachable;	/* at least a majority if has_quorum */
	int			failures_tolerated; /* of any voters; 0 without a quorum */
} Tolerance;

extern Tolerance tolerance_of(const NodeStatus *status);

#endif							/* QUORUM_TOLERANCE_H */
