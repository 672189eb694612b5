/*
 * companion.c
 *	  See companion.h.
 *
 * Processes: the apply worker, its companion and the lock watcher.  Locks: the lock manager's partition
 * locks, briefly, and only while there is a companion.
 */
#include "postgres.h"

#include <signal.h>

#include "access/xact.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "utils/guc.h"

#include "base/node/shmem.h"
#include "base/util/own_locks.h"
#include "base/util/wait.h"
#include "ipc/apply/companion.h"

/* QuorumShmem->companion is one of these, or a PID. */
#define NONE 0
#define EXPECTED PG_UINT32_MAX

#define POLL_MS 2

/* A process that holds any other mode on a table may write or lock its rows. */
#define READING_MODES LOCKBIT_ON(AccessShareLock)

static bool
change_state(uint32 from, uint32 to)
{
	return pg_atomic_compare_exchange_u32(&QuorumShmem->companion, &from, to);
}

/* Returns 0 unless it is running. */
static int
companion_pid(void)
{
	uint32		state = pg_atomic_read_u32(&QuorumShmem->companion);

	return state == EXPECTED ? 0 : (int) state;
}

bool
is_companion(int pid)
{
	return pid != 0 && pid == companion_pid();
}

/* ---- its life ---- */

void
companion_expect(void)
{
	Assert(MyProcPid == QuorumShmem->apply_pid && !IsTransactionOrTransactionBlock());
	(void) change_state(NONE, EXPECTED);
}

/* Runs after the rollback. */
static void
withdraw(int code, Datum argument)
{
	pg_atomic_write_u32(&QuorumShmem->companion, NONE);
}

bool
companion_begin(void)
{
	int			apply_pid = QuorumShmem->apply_pid;
	PGPROC	   *apply = BackendPidGetProc(apply_pid);

	if (apply == NULL || MyProc->lockGroupLeader != NULL || !change_state(EXPECTED, (uint32) MyProcPid))
		return false;
	on_shmem_exit(withdraw, (Datum) 0);

	/* A member of a lock group cannot lead one. */
	SetConfigOption("max_parallel_maintenance_workers", "0", PGC_SUSET, PGC_S_OVERRIDE);
	SetConfigOption("max_parallel_workers_per_gather", "0", PGC_SUSET, PGC_S_OVERRIDE);
	return BecomeLockGroupMember(apply, apply_pid);
}

void
companion_end(void)
{
	int			pid;

	if (MyProcPid != QuorumShmem->apply_pid || change_state(EXPECTED, NONE))
		return;

	/* The signal is repeated, because a user's function may catch the error. */
	while ((pid = companion_pid()) != 0)
	{
		(void) kill(pid, SIGINT);
		wait_a_moment(POLL_MS, WAIT_APPLY_MAIN);
	}
}

/* ---- locks ---- */

static bool
collide(const LockInstanceData *one, const LockInstanceData *other)
{
	const LOCKMASK *conflicts = GetLockTagsMethodTable(&one->locktag)->conflictTab;

	if (memcmp(&one->locktag, &other->locktag, sizeof(LOCKTAG)) != 0)
		return false;
	for (LOCKMODE mode = AccessShareLock; mode <= AccessExclusiveLock; mode++)
		if ((one->holdMask & LOCKBIT_ON(mode)) != 0 && (other->holdMask & conflicts[mode]) != 0)
			return true;
	return one->locktag.locktag_type == LOCKTAG_RELATION &&
		(one->holdMask & ~READING_MODES) != 0 && (other->holdMask & ~READING_MODES) != 0;
}

static bool
collides_with_apply(int pid)
{
	int			apply_pid = QuorumShmem->apply_pid;
	LockData   *data = GetLockStatusData();
	bool		found = false;

	/* The locks of prepared transactions have PID 0 too. */
	for (int i = 0; i < data->nelements && apply_pid != 0; i++)
		for (int j = 0; data->locks[i].pid == apply_pid && j < data->nelements; j++)
			found |= data->locks[j].pid == pid && collide(&data->locks[i], &data->locks[j]);
	pfree(data->locks);
	pfree(data);
	return found;
}

void
companion_check_locks(void)
{
	int			pid;

	pg_memory_barrier();		/* rule 1: the lock comes first */
	pid = companion_pid();
	if (pid == 0 || (MyProcPid != pid && MyProcPid != QuorumShmem->apply_pid) || !collides_with_apply(pid))
		return;
	if (MyProcPid == pid)
		ereport(ERROR,
				(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
				 errmsg("the apply worker is writing one of the transaction's tables")));
	companion_end();
}

void
companion_before_commit(void)
{
	if (pg_atomic_read_u32(&QuorumShmem->companion) == NONE)
		return;

	/* Rule 2: the companion could open a file after a check, just before the commit removes it. */
	if (own_locks_list(AccessExclusiveLock) != NIL)
		companion_end();
	else
		companion_check_locks();
}

void
companion_cancel_if_colliding(void)
{
	int			pid = companion_pid();

	if (pid != 0 && collides_with_apply(pid))
		(void) kill(pid, SIGINT);
}
