/*
 * stream_farewell.c
 *	  How a peer stream takes part in the shutdown of its server: it is the ear of a leader that hands over.
 *
 * Runs in the stream backend.  Must never keep the server from stopping for longer than LINGER_MS.
 *
 * A stream in a walsender has nothing to do for it: the postmaster ends and awaits all others first, and the consensus worker, which hands over meanwhile,
 * ends the stream by its own end.  A walsender that is told to go goes at once, since the shutdown checkpoint waits for it.
 *
 * On an ordinary connection.  Fast shutdown: the postmaster ends everybody at the same moment; the stream stays until the consensus worker is gone.  Smart
 * shutdown: it sends no signal, and waits for all sessions; the streams see that they are the only ones left, have the leader hand over, and go.
 *
 * Locks: QuorumShmem->lock, shortly.
 */
#include "postgres.h"

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include "miscadmin.h"
#include "pgstat.h"
#include "replication/walsender.h"
#include "storage/latch.h"
#include "utils/backend_status.h"
#include "utils/timeout.h"

#include "base/node/shmem.h"
#include "base/util/compat.h"
#include "base/util/postmaster_state.h"
#include "base/util/wait.h"
#include "consensus/transport/inbound.h"
#include "consensus/transport/stream_farewell.h"

#define LINGER_MS 10000

static volatile sig_atomic_t lingering_is_over = false;

static bool
is_stream_backend(const StreamSlot *streams, int pid)
{
	for (int i = 0; i < QUORUM_MAX_MEMBERS; i++)
	{
		if (streams[i].backend_pid == pid)
			return true;
	}
	return pid == MyProcPid;
}

/* A smart shutdown lets sessions finish their work, and that work may need the quorum: the streams are the last to leave. */
static bool
only_streams_remain(void)
{
	StreamSlot	streams[QUORUM_MAX_MEMBERS];
	bool		found_other = false;
	int			count;

	LWLockAcquire(QuorumShmem->lock, LW_SHARED);
	memcpy(streams, StreamSlots, sizeof(streams));
	LWLockRelease(QuorumShmem->lock);

	pgstat_clear_backend_activity_snapshot();
	count = pgstat_fetch_stat_numbackends();
	for (int i = 1; i <= count && !found_other; i++)
	{
		LocalPgBackendStatus *entry = pgstat_get_local_beentry_by_index(i);

		found_other = entry != NULL && entry->backendStatus.st_backendType == B_BACKEND &&
			!is_stream_backend(streams, entry->backendStatus.st_procpid);
	}
	pgstat_clear_backend_activity_snapshot();
	return !found_other;
}

static void
end_lingering(void)
{
	lingering_is_over = true;
	InterruptPending = true;
	ProcDiePending = true;
	SetLatch(MyLatch);
}

/*
 * A fast shutdown ends everybody at the same moment.  The consensus worker has still to hear the answers to what it hands over: it ends this stream
 * by its own end.  The timeout ends it too when it waits in the middle of a frame.  (The postmaster sends each signal twice, to the process and to
 * its group.)
 */
void
farewell_linger(StreamFarewell *farewell)
{
	static TimeoutId linger_timeout = MAX_TIMEOUTS;

	if (am_walsender || !ProcDiePending || lingering_is_over || (!farewell->lingers && !server_is_stopping()))
		return;
	ProcDiePending = false;
	if (farewell->lingers)
		return;
	if (linger_timeout == MAX_TIMEOUTS)
		linger_timeout = RegisterTimeout(USER_TIMEOUT, end_lingering);
	farewell->lingers = true;
	enable_timeout_after(linger_timeout, LINGER_MS);
}

/* A leader hands over before it loses its streams.  True: it has, or there was no time left. */
static bool
has_handed_over(StreamFarewell *farewell)
{
	NodeStatus	status;

	shmem_get_status(&status);
	if (status.role != NODE_LEADER || status.voter_count < 2 || !status.has_quorum)
		return true;
	if (farewell->hand_over_until == 0)
		farewell->hand_over_until = deadline_in_ms(LINGER_MS);
	if (deadline_has_passed(farewell->hand_over_until))
		return true;
	pg_atomic_write_u64(&QuorumShmem->transfer_request, TRANSFER_TO_ANY);
	shmem_wake_consensus();
	return false;
}

bool
farewell_is_due(StreamFarewell *farewell)
{
	if (am_walsender || !interval_is_due(&farewell->next_check, FAREWELL_CHECK_INTERVAL_MS))
		return false;
	return server_is_stopping() && only_streams_remain() && has_handed_over(farewell);
}
