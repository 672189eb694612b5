/*
 * recent_index.c
 *	  See recent_index.h.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/spin.h"

#include "base/node/shmem.h"
#include "base/util/monotonic_clock.h"
#include "ipc/proposals/turn.h"
#include "ipc/reads/read_lease.h"
#include "ipc/reads/read_round.h"
#include "ipc/reads/recent_index.h"

#define TIMED_ROUNDS 1024		/* five seconds of overlapping rounds */
#define SLOWEST_CLOCK_PERCENT 90	/* as for leases */

typedef struct TimedIndex
{
	uint64		index;
	int64		valid_us;		/* 0: none */
} TimedIndex;

/* Under steady writes the newest index is never applied yet, so the one before it is kept. */
typedef struct RecentIndexes
{
	slock_t		mutex;
	TimedIndex	applied;
	TimedIndex	next;
	int64		asked_us;		/* when a backend last asked for a renewal */
} RecentIndexes;

static RecentIndexes *recent = NULL;

/* These are private to the consensus worker. */
static int64 round_began_us[TIMED_ROUNDS];
static uint64 newest_round = 0;

static void
initialize_shared(void)
{
	SpinLockInit(&recent->mutex);
}

const SharedArea recent_index_area = {
	.name = "pg_quorum recent index",
	.pointer = &recent,
	.size = sizeof(RecentIndexes),
	.initialize = initialize_shared
};

/* Only the consensus worker writes the indexes, so it reads them without the lock. */
static void
note_index(uint64 index, int64 valid_us)
{
	Assert(MyProcPid == QuorumShmem->consensus_pid);

	/*
	 * Overlapping rounds may finish out of order.  And an index that is not applied yet stays, or
	 * under steady writes each would be replaced before it became usable.
	 */
	if (valid_us <= recent->next.valid_us || turn_applied_index() < recent->next.index)
		return;
	SpinLockAcquire(&recent->mutex);
	recent->applied = recent->next;
	recent->next = (TimedIndex) {index, valid_us};
	SpinLockRelease(&recent->mutex);
}

void
recent_index_begin_round(uint64 number)
{
	Assert(number > newest_round);
	newest_round = number;
	round_began_us[number % TIMED_ROUNDS] = monotonic_us();
}

void
recent_index_finish_round(uint64 number, uint64 read_index)
{
	Assert(number <= newest_round);
	if (newest_round - number < TIMED_ROUNDS)
		note_index(read_index, round_began_us[number % TIMED_ROUNDS]);
}

void
recent_index_note_lease(void)
{
	int64		now_us = monotonic_us();	/* first, because this process may be suspended */
	uint64		index;

	if (read_lease_index(&index))
		note_index(Max(index, turn_told_index()), now_us);
}

void
recent_index_forget(void)
{
	SpinLockAcquire(&recent->mutex);
	recent->applied = recent->next = (TimedIndex) {0};
	SpinLockRelease(&recent->mutex);
}

bool
recent_index_is_applied(int max_age_ms, uint64 *read_index)
{
	int64		max_age_us = (int64) max_age_ms * 1000 * SLOWEST_CLOCK_PERCENT / 100;
	int64		now_us = monotonic_us();
	uint64		applied_index = turn_applied_index();
	TimedIndex	best;
	bool		is_recent;
	bool		renews;

	SpinLockAcquire(&recent->mutex);
	best = recent->next.index <= applied_index ? recent->next : recent->applied;
	is_recent = best.valid_us != 0 && best.index <= applied_index && now_us - best.valid_us < max_age_us;
	renews = is_recent && now_us - Max(best.valid_us, recent->asked_us) >= max_age_us / 10;
	if (renews)
		recent->asked_us = now_us;
	SpinLockRelease(&recent->mutex);
	if (renews)
		read_round_ask_for_news();
	*read_index = best.index;
	return is_recent;
}
