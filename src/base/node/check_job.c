/*
 * check_job.c
 *	  How the apply worker hands a table over at an exact log index; see check_job.h for the states.
 *
 * Process: apply worker, check worker, client backends.  Must never hold up the log for longer than the other process needs to take
 * a snapshot, unless a session repairs this node's copy, and lives.
 *
 * Locks: QuorumShmem->lock, shortly; never while waiting.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/ipc.h"
#include "utils/timestamp.h"

#include "base/node/check_job.h"
#include "base/node/database_visit.h"
#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/wait.h"

#define TAKE_PATIENCE_MS 1000	/* taking a snapshot takes far less; a check worker that is busy with its last report, a little longer */
#define REQUESTED_PATIENCE_MS 5000	/* for a free check worker to get a processor, if a user waits for the result */
#define LOOK_INTERVAL_MS 100
#define VISITOR_START_MS 1000	/* more patience, for a process that has to be started */
#define VISITOR_LOOK_INTERVAL_MS 10
#define SKIPPED_CHECKS_KEPT 16

typedef struct SkippedChecks
{
	int			count;
	SkippedCheck items[SKIPPED_CHECKS_KEPT];
} SkippedChecks;

typedef struct CompareSession
{
	int			pid;			/* 0: none */
	Latch	   *latch;
	uint64		nonce;			/* of the entry that it has proposed */
	CompareState state;
	int			sqlstate;		/* FAILED: of the apply worker's error */
	char		message[256];	/* FAILED: why */
} CompareSession;

typedef struct CheckShared
{
	CheckJob	job;
	SkippedChecks skipped;
	CompareSession session;
} CheckShared;

static CheckShared *shared = NULL;
static uint64 seen_index = 0;	/* of the job that check_job_get() has returned */

#define job (&shared->job)
#define session (&shared->session)

/* Only workers offer and take jobs. */
#define own_database workers_default_database

const SharedArea check_job_area = {
	.name = "pg_quorum check job",
	.pointer = &shared,
	.size = sizeof(CheckShared)
};

static void
enter(void)
{
	LWLockAcquire(QuorumShmem->lock, LW_EXCLUSIVE);
}

static void
leave(void)
{
	LWLockRelease(QuorumShmem->lock);
}

void
check_job_forget(void)
{
	enter();
	shared->skipped.count = 0;
	leave();
}

/* ---- apply worker: jobs ---- */

void
check_job_reset(void)
{
	enter();
	if (job->state == CHECK_JOB_OFFERED || job->state == CHECK_JOB_REFUSED)
		job->state = CHECK_JOB_FREE;
	leave();
}

static bool
offer(CheckJobKind kind, uint64 index, uint64 table_id, Oid relid, bool gently)
{
	bool		offered;

	enter();
	offered = job->state == CHECK_JOB_FREE && QuorumShmem->checker_latch != NULL;
	if (offered)
	{
		job->state = CHECK_JOB_OFFERED;
		job->kind = kind;
		job->index = index;
		job->table_id = table_id;
		job->database = own_database;
		job->relid = relid;
		job->gently = gently;
		job->released = false;
		job->snapshot_name[0] = '\0';
	}
	leave();
	if (offered)
		shmem_wake_checker();
	return offered;
}

/* What has become of the offer; at the end of the patience it is withdrawn. */
static CheckJobState
look_at_offer(bool patience_is_over)
{
	CheckJobState state;

	enter();
	state = job->state;
	if (state == CHECK_JOB_OFFERED && patience_is_over)
		state = CHECK_JOB_REFUSED;
	if (state == CHECK_JOB_REFUSED)
		job->state = CHECK_JOB_FREE;
	leave();
	return state;
}

/*
 * The check worker is not free.  If it holds a snapshot, it has to make room after a while: whoever that is for comes at once, or
 * not at all.  False: it is of no use to wait.
 */
static bool
wait_for_holder(Deadline deadline)
{
	bool		may_be_free;

	enter();
	may_be_free = QuorumShmem->checker_latch != NULL &&
		(job->state == CHECK_JOB_FREE || (job->kind == CHECK_JOB_HOLD && job->state == CHECK_JOB_TAKEN));
	if (may_be_free && ms_until(deadline) <= TAKE_PATIENCE_MS / 2)
		job->released = true;
	leave();
	if (!may_be_free || deadline_has_passed(deadline))
		return false;
	shmem_wake_checker();
	wait_a_moment(LOOK_INTERVAL_MS, WAIT_TABLE_CHECK);
	return true;
}

/* Also at an exit: a job that stayed on offer would be taken at a later index. */
static void
withdraw_offer(int code, Datum argument)
{
	check_job_reset();
}

static bool
await_answer(bool gently, void (*summon) (Oid database))
{
	bool		needs_visitor = OidIsValid(own_database);
	Deadline	deadline = deadline_in_ms((gently ? TAKE_PATIENCE_MS : REQUESTED_PATIENCE_MS) +
										  (needs_visitor ? VISITOR_START_MS : 0));
	CheckJobState state;

	while ((state = look_at_offer(deadline_has_passed(deadline))) == CHECK_JOB_OFFERED)
	{
		if (needs_visitor)
			summon(own_database);
		wait_a_moment(needs_visitor ? VISITOR_LOOK_INTERVAL_MS : LOOK_INTERVAL_MS, WAIT_TABLE_CHECK);
	}
	return state != CHECK_JOB_REFUSED;	/* FREE: the check worker is done with it already */
}

bool
check_job_hand_over(CheckJobKind kind, uint64 index, uint64 table_id, Oid relid, bool gently,
					void (*summon) (Oid database))
{
	volatile Deadline deadline = deadline_in_ms(TAKE_PATIENCE_MS);
	volatile bool taken = false;

	while (!offer(kind, index, table_id, relid, gently))
		if (!wait_for_holder(deadline))
			return false;
	PG_ENSURE_ERROR_CLEANUP(withdraw_offer, (Datum) 0);
	taken = await_answer(gently, summon);
	PG_END_ENSURE_ERROR_CLEANUP(withdraw_offer, (Datum) 0);
	return taken;
}

static void
remove_skipped(int place)
{
	SkippedChecks *skipped = &shared->skipped;

	memmove(&skipped->items[place], &skipped->items[place + 1],
			(--skipped->count - place) * sizeof(SkippedCheck));
}

/*
 * More than are kept are not told; whoever waits for them finds this node missing.  The oldest gives
 * way, since its database may have been dropped.
 */
void
check_job_note_skipped(uint64 index, uint64 table_id)
{
	SkippedChecks *skipped = &shared->skipped;

	enter();
	if (skipped->count == SKIPPED_CHECKS_KEPT)
		remove_skipped(0);
	skipped->items[skipped->count++] = (SkippedCheck) {index, table_id, own_database};
	leave();
	visit_request(own_database);
	shmem_wake_checker();
}

/* ---- check worker ---- */

/* One that starts or leaves has nothing in hand. */
void
check_worker_publish(Latch *latch)
{
	enter();
	if (!OidIsValid(own_database))
		QuorumShmem->checker_latch = latch;
	if (job->database == own_database && job->state == CHECK_JOB_TAKEN)
		job->state = CHECK_JOB_FREE;

	/* An offer in a tagged database stays for the next visitor. */
	if (!OidIsValid(own_database) && job->database == own_database && job->state == CHECK_JOB_OFFERED)
		job->state = CHECK_JOB_REFUSED;
	leave();
	shmem_wake_apply();
}

bool
check_job_get(CheckJob *copy)
{
	enter();
	*copy = *job;
	leave();
	seen_index = copy->index;
	return copy->state == CHECK_JOB_OFFERED && copy->database == own_database;
}

bool
check_job_is_offered(void)
{
	bool		is_offered;

	enter();
	is_offered = job->state == CHECK_JOB_OFFERED;
	leave();
	return is_offered;
}

static bool
answer_offer(CheckJobState state, const char *snapshot_name)
{
	bool		in_time;

	enter();
	in_time = job->state == CHECK_JOB_OFFERED && job->index == seen_index;
	if (in_time)
	{
		job->state = state;
		strlcpy(job->snapshot_name, snapshot_name, CHECK_SNAPSHOT_NAME_LENGTH);
	}
	leave();
	shmem_wake_apply();
	return in_time;
}

/* If it is still offered, the apply worker still had the turn when the snapshot was taken. */
bool
check_job_take(const char *snapshot_name)
{
	return answer_offer(CHECK_JOB_TAKEN, snapshot_name);
}

void
check_job_refuse(void)
{
	(void) answer_offer(CHECK_JOB_REFUSED, "");
}

void
check_job_done(void)
{
	enter();
	if (job->database == own_database && job->state == CHECK_JOB_TAKEN)
		job->state = CHECK_JOB_FREE;
	leave();
}

bool
check_job_is_released(void)
{
	bool		released;

	enter();
	released = job->released;
	leave();
	return released;
}

bool
check_job_next_skipped(SkippedCheck *next)
{
	SkippedChecks *skipped = &shared->skipped;
	bool		found = false;

	enter();
	for (int i = 0; i < skipped->count && !found; i++)
		if (skipped->items[i].database == own_database)
		{
			*next = skipped->items[i];
			remove_skipped(i);
			found = true;
		}
	leave();
	return found;
}

/* ---- client backends: a snapshot that is held for another node ---- */

char *
check_job_held_snapshot(uint64 index)
{
	char		name[CHECK_SNAPSHOT_NAME_LENGTH] = "";

	enter();
	if (job->kind == CHECK_JOB_HOLD && job->state == CHECK_JOB_TAKEN && job->index == index && !job->released)
		strlcpy(name, job->snapshot_name, sizeof(name));
	leave();
	return name[0] != '\0' ? pstrdup(name) : NULL;
}

void
check_job_release(uint64 index)
{
	enter();
	if (job->kind == CHECK_JOB_HOLD && job->index == index)
		job->released = true;
	leave();
	shmem_wake_checker();
}

/* ---- the session that compares ---- */

void
compare_session_begin(uint64 nonce)
{
	int			other_pid;

	enter();
	other_pid = session->pid;
	if (other_pid == 0)
	{
		session->pid = MyProcPid;
		session->latch = MyLatch;
		session->nonce = nonce;
		session->state = COMPARE_WAITING;
		session->message[0] = '\0';
	}
	leave();
	if (other_pid != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("process %d is already comparing or repairing a table", other_pid),
				 errhint("Retry after that process has finished.")));
}

void
compare_session_end(void)
{
	enter();
	if (session->pid == MyProcPid)
		session->pid = 0;
	leave();
	shmem_wake_apply();
}

CompareState
compare_session_state(void)
{
	CompareState state;

	enter();
	state = session->state;
	leave();
	return state;
}

char *
compare_session_error(int *sqlstate)
{
	char		message[sizeof(session->message)];

	enter();
	*sqlstate = session->sqlstate;
	strlcpy(message, session->message, sizeof(message));
	leave();
	return pstrdup(message);
}

void
compare_session_set(CompareState state)
{
	enter();
	session->state = state;
	leave();
	shmem_wake_apply();
}

/* ---- apply worker: the session ---- */

static void
wake_session(void)
{
	Latch	   *latch = session->latch;

	if (latch != NULL)
		SetLatch(latch);		/* of a PGPROC: at worst a spurious wakeup */
}

static bool
reach_index(uint64 nonce)
{
	bool		awaited;

	enter();
	awaited = session->pid != 0 && session->nonce == nonce && session->state == COMPARE_WAITING;
	if (awaited)
		session->state = COMPARE_AT_INDEX;
	leave();
	if (awaited)
		wake_session();
	return awaited;
}

/* A session that is gone needs nothing any more. */
static CompareState
look_at_session(uint64 nonce)
{
	CompareState state = COMPARE_GO_ON;

	enter();
	if (session->pid != 0 && session->nonce == nonce)
		state = session->state;
	leave();
	return state;
}

CompareState
compare_session_hand_over(uint64 nonce)
{
	CompareState state;

	if (!reach_index(nonce))
		return COMPARE_GO_ON;
	while ((state = look_at_session(nonce)) == COMPARE_AT_INDEX)
		wait_a_moment(LOOK_INTERVAL_MS, WAIT_TABLE_CHECK);
	return state;
}

void
compare_session_finish(const ErrorData *error)
{
	enter();
	if (session->state == COMPARE_REPAIR)
		session->state = error == NULL ? COMPARE_DONE : COMPARE_FAILED;
	session->sqlstate = error ? error->sqlerrcode : 0;
	strlcpy(session->message, error ? error->message : "", sizeof(session->message));
	leave();
	wake_session();
}
