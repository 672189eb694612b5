/*
 * compactor.c
 *	  The worker "quorum compactor": makes the log state, so that the log before it can go.
 *
 * One per instance, without a database connection.  It sleeps until the consensus worker finds that the journal has grown enough since the last
 * state, but for a moment now and then, when it saves the clock of leases (ipc/services/lease_clock.h).  Must never hold up the consensus worker, nor let a state
 * become durable that is ahead of the tables after a crash.
 *
 * Invariants
 *	 1. The state's index was applied here, and the local commits up to it were durable, before the state was: commits are asynchronous, and after a crash the
 *		tables need the log again from the last one that was flushed.  So were those of all transactions that have pieces up to it and end behind it:
 *		trimming.c chooses the index.
 *	 2. The chosen log's items up to the index were durable too: a restart rebuilds those after it only.
 *	 3. The file log_state is replaced under log_state_lock, by one of a higher index than was published.
 *	 4. Memory is that of one state.
 *	 5. The folder of the journal is put aside under log_state_lock, and identity_generation tells so: no state gets into the folder of another log.
 *
 * Locks: QuorumShmem->log_state_lock, for a rename.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "storage/fd.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "storage/lwlock.h"
#include "utils/memutils.h"

#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/node/upkeep_request.h"
#include "base/node/workers.h"
#include "base/util/compat.h"
#include "base/util/monotonic_clock.h"
#include "base/util/wait_events.h"
#include "base/util/wal_flush.h"
#include "consensus/compactor.h"
#include "consensus/consensus_worker.h"
#include "consensus/log_state_store.h"
#include "consensus/self_check.h"
#include "consensus/wal_probe.h"
#include "ipc/apply/worker_slots.h"
#include "ipc/proposals/proposal_queue.h"
#include "ipc/proposals/turn.h"
#include "ipc/services/lease_clock.h"
#include "log/entries/chosen_log.h"

#define TEMPORARY_PATH LOG_STATE_PATH ".tmp"
#define AFTER_ERROR_MS 10000
#define SAVE_INTERVAL_MS 10000

typedef enum LogStateWanted
{
	LOG_STATE_NOT_WANTED = 0,
	LOG_STATE_WANTED,			/* the consensus worker found that the journal has grown enough since the last */
	LOG_STATE_IN_THE_MAKING		/* the compactor is at it */
} LogStateWanted;

typedef struct CompactorRequest
{
	pg_atomic_uint64 target;	/* the index of the next log snapshot */
	pg_atomic_uint32 wanted;	/* LogStateWanted */
} CompactorRequest;

static CompactorRequest *request = NULL;

/* The state as it is in the file, or ahead of that if it could not be written. */
static LogState state;
static bool has_state = false;
static uint64 state_generation = 0; /* identity_generation when this process began with it */
static MemoryContext state_context = NULL;

static void
initialize_shared(void)
{
	pg_atomic_init_u64(&request->target, 0);
	pg_atomic_init_u32(&request->wanted, LOG_STATE_NOT_WANTED);
}

const SharedArea compactor_area = {
	.name = "pg_quorum compactor",
	.pointer = &request,
	.size = sizeof(CompactorRequest),
	.initialize = initialize_shared
};

bool
compactor_is_idle(void)
{
	return pg_atomic_read_u32(&request->wanted) == LOG_STATE_NOT_WANTED;
}

void
compactor_request(uint64 index)
{
	pg_atomic_write_u64(&request->target, index);
	pg_write_barrier();
	pg_atomic_write_u32(&request->wanted, LOG_STATE_WANTED);
	shmem_wake_compactor();
}

static uint64
published_index(void)
{
	return pg_atomic_read_u64(&QuorumShmem->log_state_index);
}

static void
drop_state(void)
{
	if (has_state)
		log_state_free(&state);
	has_state = false;
	MemoryContextReset(state_context);
}

/* This instance has left a cluster, or joined one, since the state was begun: it is of another log. */
static bool
is_of_earlier_log(void)
{
	return state_generation != pg_atomic_read_u64(&QuorumShmem->identity_generation);
}

/* From the file; while nothing was trimmed yet, from the first slot on. */
static void
load_state(const NodeIdentity *identity)
{
	LogStateHead head;
	LogStateFound found;
	const char *why = "there is none";

	drop_state();
	state_generation = pg_atomic_read_u64(&QuorumShmem->identity_generation);
	log_state_begin(&state, state_context);
	has_state = true;
	found = log_state_load(&state, LOG_STATE_PATH, identity->cluster_id, &head, &why);
	if (found == LOG_STATE_LOADED)
		return;
	if (chosen_log_first_held() > 1)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("file \"%s\" cannot be read", LOG_STATE_PATH),
				 errdetail("The log snapshot is invalid: %s.", why)));
	drop_state();
	log_state_begin(&state, state_context);
	has_state = true;
	log_state_set_bootstrap(&state);
}

/* False: the consensus worker has taken another state meanwhile, or this instance has left its cluster. */
static bool
publish_state(void)
{
	bool		is_newer;

	LWLockAcquire(QuorumShmem->log_state_lock, LW_EXCLUSIVE);
	is_newer = !is_of_earlier_log() && state.index > published_index();
	if (is_newer)
	{
		(void) durable_rename(TEMPORARY_PATH, LOG_STATE_PATH, ERROR);
		pg_atomic_write_u64(&QuorumShmem->log_state_last_applied, state.last_applied);
		pg_write_barrier();
		pg_atomic_write_u64(&QuorumShmem->log_state_index, state.index);
	}
	LWLockRelease(QuorumShmem->log_state_lock);
	return is_newer;
}

static void
compact(void)
{
	uint64		index = pg_atomic_read_u64(&request->target);
	NodeIdentity identity;

	/* What is applied was inserted into the WAL before it was counted as applied, and so before it made the target. */
	pg_memory_barrier();
	wal_probe_set_waiting(true);
	wal_flush_all();
	wal_probe_set_waiting(false);

	shmem_get_identity(&identity);
	if (!has_state || is_of_earlier_log() || state.index < published_index())
		load_state(&identity);
	if (state.index >= index)
		return;
	log_state_advance(&state, index);
	if (state.config_bytes == NULL)
		return;					/* this node has not come to its first configuration entry yet */
	chosen_log_sync(Max(published_index() + 1, chosen_log_first_held()), index);
	log_state_store(&state, &identity, TEMPORARY_PATH);
	if (!publish_state())
		drop_state();
	else
		ereport(quorum_log_level,
				(errmsg("log snapshot at index %llu written", (unsigned long long) index)));
}

static void
wait_for_latch(long timeout_ms)
{
	workers_remind_postmaster();
	if (!upkeep_start_if_due())
		(void) worker_slots_evict();
	(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_EXIT_ON_PM_DEATH | WL_TIMEOUT, timeout_ms, quorum_wait(WAIT_COMPACTOR_MAIN));
	ResetLatch(MyLatch);
	CHECK_FOR_INTERRUPTS();
	(void) worker_reload_config();
}

/*
 * The log is not trimmed until this is put right.  Another verdict than at delivery, or a file that can't be read, is a matter for the operator; a
 * full disk may pass.
 */
static void
handle_error(void)
{
	ErrorData  *error;

	MemoryContextSwitchTo(TopMemoryContext);
	error = CopyErrorData();
	EmitErrorReport();
	FlushErrorState();
	LWLockReleaseAll();
	if (error->sqlerrcode == ERRCODE_DATA_CORRUPTED)
	{
		shmem_set_error(ERROR_OF_COMPACTOR,
						psprintf("compactor: %s%s%s", error->message, error->detail ? ": " : "",
								 error->detail ? error->detail : ""));
		while (!is_of_earlier_log())
			wait_for_latch(WORKERS_REMINDER_MS);
		proc_exit(1);
	}
	wait_for_latch(AFTER_ERROR_MS);
	proc_exit(1);
}

/* The consensus worker asks for one only after it has found where the log begins. */
static bool
is_wanted(void)
{
	return turn_is_initialised() && pg_atomic_read_u32(&request->wanted) == LOG_STATE_WANTED;
}

static void
compact_once(void)
{
	pg_atomic_write_u32(&request->wanted, LOG_STATE_IN_THE_MAKING);
	PG_TRY();
	{
		compact();
	}
	PG_CATCH();
	{
		handle_error();
	}
	PG_END_TRY();
	pg_atomic_write_u32(&request->wanted, LOG_STATE_NOT_WANTED);
}

/* Now and then: it says how long leases and tokens have been known here, after a restart too. */
static void
save_clock(void)
{
	static int64 saved_at = 0;

	if (saved_at != 0 && ms_since(saved_at) < SAVE_INTERVAL_MS)
		return;
	saved_at = monotonic_us();
	PG_TRY();
	{
		lease_clock_save();
	}
	PG_CATCH();
	{
		handle_error();
	}
	PG_END_TRY();
}

static void
forget_latch(int code, Datum argument)
{
	QuorumShmem->compactor_latch = NULL;
	wal_probe_set_waiting(false);
}

void
quorum_compactor_main(Datum argument)
{
	MemoryContext context = AllocSetContextCreate(TopMemoryContext, "quorum compactor", ALLOCSET_DEFAULT_SIZES);

	worker_accept_signals();
	worker_note_started(WORKER_COMPACTOR);
	show_worker();
	before_shmem_exit(forget_latch, (Datum) 0);
	QuorumShmem->compactor_latch = MyLatch;
	pg_atomic_write_u32(&request->wanted, LOG_STATE_NOT_WANTED);	/* an earlier life of this process may have left it */
	shmem_set_error(ERROR_OF_COMPACTOR, NULL);	/* the same; it is reported again if it recurs */
	state_context = AllocSetContextCreate(TopMemoryContext, "quorum log state", ALLOCSET_DEFAULT_SIZES);

	for (;;)
	{
		MemoryContextSwitchTo(context);
		wal_probe_run_if_requested();
		if (is_wanted())
			compact_once();
		save_clock();
		self_check_run();
		MemoryContextReset(context);
		wait_for_latch(WORKERS_REMINDER_MS);
	}
}
