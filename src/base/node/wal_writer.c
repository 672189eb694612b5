/*
 * wal_writer.c
 *	  See wal_writer.h.
 *
 * Who finds a latch set wakes nobody.  So that of the WAL writer is set without a signal before the commit, and the server leaves it alone.
 *
 * Invariant: that is done only within wal_writer_delay after the writer was really woken.  From then on it looks by itself each time that such a delay has passed, until it has
 * found nothing to do 50 times.  The server's promise for asynchronous commits, three delays, rests on that and not on being woken.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "postmaster/walwriter.h"
#include "storage/latch.h"

#include "base/node/shmem.h"
#include "base/node/wal_writer.h"
#include "base/util/compat.h"
#include "base/util/monotonic_clock.h"

/* Since it was woken.  `end`: of what this process has written to the WAL. */
static bool
has_much_to_do(XLogRecPtr end)
{
	return monotonic_us() - (int64) pg_atomic_read_u64(&QuorumShmem->wal_writer_woken_us) >= WalWriterDelay * INT64CONST(1000) ||
		end >= pg_atomic_read_u64(&QuorumShmem->wal_writer_woken_at) + (uint64) WalWriterFlushAfter * XLOG_BLCKSZ;
}

void
wal_writer_let_sleep(void)
{
	Latch	   *latch = wal_writer_latch();

	if (latch != NULL && latch->maybe_sleeping && !latch->is_set && !has_much_to_do(XactLastRecEnd))
		latch->is_set = true;
}

void
wal_writer_commit_done(void)
{
	Latch	   *latch = wal_writer_latch();

	if (latch == NULL || !has_much_to_do(XactLastCommitEnd))
		return;
	pg_atomic_write_u64(&QuorumShmem->wal_writer_woken_at, XactLastCommitEnd);
	latch->is_set = false;		/* or the next line would do nothing */
	SetLatch(latch);
	pg_atomic_write_u64(&QuorumShmem->wal_writer_woken_us, (uint64) monotonic_us());
}
