/*
 * conflicts.c
 *	  The last transactions of this node that lost against others.  Process: client backends.
 *
 * Locks: QuorumShmem->lock, shortly.
 */
#include "postgres.h"

#include "storage/proc.h"

#include "base/node/shmem.h"
#include "transaction/sessions/conflicts.h"

typedef struct ConflictRing
{
	uint64		count;			/* ever put in */
	Conflict	conflicts[CONFLICTS_KEPT];
} ConflictRing;

static ConflictRing *ring = NULL;

const SharedArea conflicts_area = {
	.name = "pg_quorum conflicts",
	.pointer = &ring,
	.size = sizeof(ConflictRing)
};

/* Whose entry the log has rejected may stand in somebody's way besides, until it has given its locks back: the first conflict counts. */
void
conflicts_add(const Conflict *conflict)
{
	static LocalTransactionId last_loser = InvalidLocalTransactionId;

	if (last_loser == MyProc->fpLocalTransactionId)
		return;
	last_loser = MyProc->fpLocalTransactionId;
	LWLockAcquire(QuorumShmem->lock, LW_EXCLUSIVE);
	ring->conflicts[ring->count++ % CONFLICTS_KEPT] = *conflict;
	LWLockRelease(QuorumShmem->lock);
}

void
conflicts_forget(void)
{
	LWLockAcquire(QuorumShmem->lock, LW_EXCLUSIVE);
	ring->count = 0;
	LWLockRelease(QuorumShmem->lock);
}

int
conflicts_get(Conflict *conflicts)
{
	uint64		first;
	uint64		count;

	LWLockAcquire(QuorumShmem->lock, LW_SHARED);
	count = Min(ring->count, CONFLICTS_KEPT);
	first = ring->count - count;
	for (uint64 i = 0; i < count; i++)
		conflicts[i] = ring->conflicts[(first + i) % CONFLICTS_KEPT];
	LWLockRelease(QuorumShmem->lock);
	return (int) count;
}
