/*
 * lock_checks.c
 *	  A timer that wakes the lock watcher.  See lock_checks.h.
 *
 * A timer is needed because a process that sleeps in the lock manager cannot act.  Locks: none.
 */
#include "postgres.h"

#include <signal.h>

#include "miscadmin.h"
#include "storage/latch.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/util/owner_privileges.h"
#include "ipc/apply/key_confirmations.h"
#include "replica/apply/confirm/dry_run.h"
#include "replica/apply/locks/lock_checks.h"
#include "replica/apply/streaming/streaming_apply.h"
#include "tables/current_entry.h"
#include "tables/indexes/index_builder.h"
#include "tables/rows/key_actions.h"

#define LOCK_CHECK_INTERVAL_MS 5
#define LOOK_EVERY_CHECKS 100	/* so that quorum.nodes shows the blocker in the grace period */
#define INSIST_EVERY_CHECKS 20	/* a confirming worker, after the grace period */
#define WAKE_AFTER_CHECKS 1		/* wakes a blocker that waits for this entry (lock_yield.h) */
#define CANCEL_AFTER_CHECKS 4
#define GIVE_WAY_AFTER_CHECKS 10	/* a rival that is no part of a deadlock may be done by then */

static TimeoutId timer;
static bool is_running = false;

/*
 * These locks are held only briefly, as while extending a file, and never across a wait.  They are
 * released before their holder could be rolled back.
 */
static bool
is_held_for_a_moment(const LOCK *lock)
{
	return lock->tag.locktag_type == LOCKTAG_RELATION_EXTEND || lock->tag.locktag_type == LOCKTAG_PAGE;
}

/* Has the same effect as a cancel request. */
static void
cancel_statement(void)
{
	InterruptPending = true;
	QueryCancelPending = true;
	SetLatch(MyLatch);
}

/* The log is not waiting for a streaming worker, so clients that block its DDL or TRUNCATE get the grace period. */
static void
insist_after_grace_period(int checks)
{
	int			beyond = checks - quorum_lock_grace_period_ms / LOCK_CHECK_INTERVAL_MS;

	if (beyond < 0 || beyond % INSIST_EVERY_CHECKS != 0)
		return;
	pg_atomic_write_u32(&QuorumShmem->impatient_pid, (uint32) MyProcPid);
	shmem_wake_watcher();
}

/* Whenever it wakes, the watcher publishes who blocks a confirmation.  This call aborts nobody. */
static void
have_blocker_published(void)
{
	uint32		no_call = 0;

	(void) pg_atomic_compare_exchange_u32(&QuorumShmem->watcher_only_looks, &no_call, WATCHER_WAKES);
	shmem_wake_watcher();
}

/*
 * Runs in the timer's signal handler, every few milliseconds while entries are applied.
 * MyProc->waitLock can be cleared at any time, but always points into the lock table, so at worst a
 * check comes too early.
 */
static void
check_for_blocked_wait(void)
{
	static LOCK *last_lock = NULL;
	static uint64 last_wait = 0;
	static int	checks = 0;

	/* MyProc is NULL when the process is about to exit. */
	LOCK	   *lock = MyProc != NULL ? *(LOCK *volatile *) &MyProc->waitLock : NULL;

	/* The start time tells two waits apart, since the next entry may need the same lock at once. */
	uint64		wait = lock != NULL ? pg_atomic_read_u64(&MyProc->waitStart) : 0;

	if (dry_run_is_obsolete() || streaming_is_outdated())
		cancel_statement();
	owner_privileges_stop_long_function(LOCK_CHECK_INTERVAL_MS);
	checks = (lock != NULL && lock == last_lock && wait == last_wait) ? checks + 1 : 0;
	last_lock = lock;
	last_wait = wait;

	/* Until its final entry, only the writer waits for a streaming worker, and can cancel. */
	if (!streaming_awaits_final_entry() && key_actions_are_overdue(LOCK_CHECK_INTERVAL_MS, checks * LOCK_CHECK_INTERVAL_MS))
		cancel_statement();
	if (lock == NULL || is_held_for_a_moment(lock))
		return;
	if (streaming_is_confirming() && checks >= GIVE_WAY_AFTER_CHECKS && key_confirmation_must_give_way())
		cancel_statement();
	if (streaming_is_confirming() && checks == WAKE_AFTER_CHECKS)
		have_blocker_published();
	if (streaming_is_insisting() && !index_builder_end_if_blocking())
		insist_after_grace_period(checks);
	if (streaming_awaits_final_entry()) /* until then it waits like any client */
		return;
	if (lock->tag.locktag_type == LOCKTAG_RELATION && checks < quorum_lock_grace_period_ms / LOCK_CHECK_INTERVAL_MS)
	{
		if (checks == WAKE_AFTER_CHECKS || checks % LOOK_EVERY_CHECKS == LOOK_EVERY_CHECKS - 1)
		{
			pg_atomic_write_u32(&QuorumShmem->watcher_only_looks,
								checks == WAKE_AFTER_CHECKS ? WATCHER_WAKES : WATCHER_LOOKS);
			shmem_wake_watcher();
		}
		return;
	}
	pg_atomic_write_u32(&QuorumShmem->watcher_only_looks, 0);
	apply_publish_place();
	shmem_wake_watcher();
}

/* The timer's handler in a process that cancels its own wait instead. */
static void
cancel_blocked_wait(void)
{
	static int	checks = 0;
	LOCK	   *lock = MyProc != NULL ? *(LOCK *volatile *) &MyProc->waitLock : NULL;

	checks = lock != NULL && !is_held_for_a_moment(lock) ? checks + 1 : 0;
	if (checks >= CANCEL_AFTER_CHECKS)
		cancel_statement();
}

static void
register_timer(timeout_handler_proc handler)
{
	timer = RegisterTimeout(USER_TIMEOUT, handler);
}

void
lock_checks_init_without_waits(void)
{
	register_timer(cancel_blocked_wait);
}

void
lock_checks_init(void)
{
	register_timer(check_for_blocked_wait);
}

void
lock_checks_start(void)
{
	if (is_running)
		return;
	enable_timeout_every(timer, TimestampTzPlusMilliseconds(GetCurrentTimestamp(), LOCK_CHECK_INTERVAL_MS),
						 LOCK_CHECK_INTERVAL_MS);
	is_running = true;
}

void
lock_checks_stop(void)
{
	if (is_running)
		disable_timeout(timer, false);
	is_running = false;
}

bool
lock_checks_are_running(void)
{
	return is_running;
}

/*
 * PostgreSQL does not cancel the signal of a timeout that was disabled, and its handler sets the latch.
 * A process that starts the timer whenever it wakes would never sleep, so the signal is held back.
 */
void
lock_checks_mute(bool is_muted)
{
	sigset_t	alarm_only;

	Assert(!is_running);
	sigemptyset(&alarm_only);
	sigaddset(&alarm_only, SIGALRM);
	sigprocmask(is_muted ? SIG_BLOCK : SIG_UNBLOCK, &alarm_only, NULL);
}
