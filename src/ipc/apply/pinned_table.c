/*
 * pinned_table.c
 *	  A session's request to pin a table, and the apply worker's response; see pinned_table.h.
 *
 * Each is one number in shared memory, with a ticket in the high half and the table's OID in the
 * low half.  The ticket keeps a response from being mistaken for that to another request.
 *
 * Locks: the apply worker holds session-level ACCESS SHARE, ROW SHARE and ROW EXCLUSIVE locks on
 * the table.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/lock.h"

#include "base/node/shmem.h"
#include "base/util/wait.h"
#include "base/util/worker_cleanup.h"
#include "ipc/apply/pinned_table.h"

#define TIMEOUT_MS 2000
#define POLL_INTERVAL_MS 1

typedef struct Pin
{
	pg_atomic_uint64 wanted;	/* a session's request, or 0 */
	pg_atomic_uint64 held;		/* the request whose table the apply worker has locked */
	pg_atomic_uint32 tickets;
} Pin;

static Pin *pin = NULL;
static uint64 asked = 0;		/* this backend's request, or 0 */

static void
initialize_shared(void)
{
	pg_atomic_init_u64(&pin->wanted, 0);
	pg_atomic_init_u64(&pin->held, 0);
	pg_atomic_init_u32(&pin->tickets, 0);
}

const SharedArea pinned_table_area = {
	.name = "pg_quorum pinned table",
	.pointer = &pin,
	.size = sizeof(Pin),
	.initialize = initialize_shared
};

/* ---- sessions ---- */

void
pinned_table_ask(Oid relid)
{
	uint64		request = (uint64) (pg_atomic_fetch_add_u32(&pin->tickets, 1) + 1) << 32 | relid;
	uint64		free_place = 0;
	Deadline	deadline;

	/* Otherwise this backend would wait for itself. */
	Assert(asked == 0);
	while (!pg_atomic_compare_exchange_u64(&pin->wanted, &free_place, request))
	{
		free_place = 0;
		wait_a_moment(POLL_INTERVAL_MS, WAIT_TURN);
	}
	asked = request;
	deadline = deadline_in_ms(TIMEOUT_MS);
	while (pg_atomic_read_u64(&pin->held) != request && !deadline_has_passed(deadline))
	{
		shmem_wake_apply();
		wait_a_moment(POLL_INTERVAL_MS, WAIT_TURN);
	}
}

void
pinned_table_let_go(void)
{
	if (asked == 0)
		return;
	Assert(pg_atomic_read_u64(&pin->wanted) == asked);
	asked = 0;
	pg_atomic_write_u64(&pin->wanted, 0);
	shmem_wake_apply();
}

/* ---- apply worker ---- */

static const LOCKMODE modes[] = {AccessShareLock, RowShareLock, RowExclusiveLock};

static void
unlock(Oid relid, int count)
{
	LOCKTAG		tag;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, relid);
	for (int i = 0; i < count; i++)
		(void) LockRelease(&tag, modes[i], true);
}

/* Does not wait, since the session wakes the apply worker again shortly. */
static bool
try_to_lock(Oid relid)
{
	LOCKTAG		tag;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, relid);
	for (int i = 0; i < lengthof(modes); i++)
		if (LockAcquire(&tag, modes[i], true, true) == LOCKACQUIRE_NOT_AVAIL)
		{
			unlock(relid, i);
			return false;
		}
	return true;
}

/* The worker's cleanup has released the locks, after an error or a dry run.  They are taken again. */
static void
forget_locks(void)
{
	pg_atomic_write_u64(&pin->held, 0);
}

void
pinned_table_follow(void)
{
	uint64		wanted = pg_atomic_read_u64(&pin->wanted);
	uint64		held = pg_atomic_read_u64(&pin->held);

	Assert(MyProcPid == QuorumShmem->apply_pid);
	if (wanted == held)
		return;
	worker_on_cleanup(forget_locks);
	if (held != 0)
		unlock((Oid) held, lengthof(modes));
	held = wanted != 0 && try_to_lock((Oid) wanted) ? wanted : 0;
	worker_keeps_locks_on((Oid) held);
	pg_atomic_write_u64(&pin->held, held);
}
