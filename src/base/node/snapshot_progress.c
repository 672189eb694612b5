/*
 * snapshot_progress.c
 *	  The progress of an initial sync or resync in shared memory; see snapshot_progress.h.
 *
 * Process: any.  Locks: QuorumShmem->lock, shortly.
 */
#include "postgres.h"

#include "base/node/shmem.h"
#include "base/node/snapshot_progress.h"

SnapshotProgress *SnapshotShmem = NULL;

const SharedArea snapshot_progress_area = {
	.name = "pg_quorum resync progress",
	.pointer = &SnapshotShmem,
	.size = sizeof(SnapshotProgress)
};

void
snapshot_progress_get(SnapshotProgress *progress)
{
	LWLockAcquire(QuorumShmem->lock, LW_SHARED);
	*progress = *SnapshotShmem;
	LWLockRelease(QuorumShmem->lock);
}

void
snapshot_progress_forget(void)
{
	LWLockAcquire(QuorumShmem->lock, LW_EXCLUSIVE);
	memset(SnapshotShmem, 0, sizeof(SnapshotProgress));
	LWLockRelease(QuorumShmem->lock);
}
