/*
 * read_wait.c
 *	  How a reader waits: for a read index that a quorum confirms, and for a log index that the user names.  Process: client backend.
 *
 * Must never hold interrupts off: a reader may hold row or table locks that an agreed entry needs, and is aborted then.  Whoever is aborted
 * in here leaves its slot as it is (read_round.h, invariant 3).
 *
 * Locks: none of its own while waiting.
 */
#include "postgres.h"

#include "fmgr.h"
#include "miscadmin.h"

#include "base/catalog/own_database.h"
#include "base/node/config.h"
#include "base/node/identity.h"
#include "base/node/shmem.h"
#include "base/util/wait.h"
#include "ipc/positions/position.h"
#include "ipc/proposals/proposal_queue.h"
#include "ipc/proposals/turn.h"
#include "ipc/reads/read_lease.h"
#include "ipc/reads/read_round.h"
#include "ipc/reads/staleness.h"
#include "transaction/capture/capture.h"
#include "transaction/reads/lock_yield.h"
#include "transaction/reads/read_barrier.h"
#include "transaction/sessions/refusal.h"

PG_FUNCTION_INFO_V1(quorum_wait_for);
PG_FUNCTION_INFO_V1(quorum_last_commit_index);

#define PATIENCE_ELECTIONS 4		/* as the core: long enough for a new leader to be elected */
#define ANSWER_PATIENCES 5			/* with a quorum, but without an answer */
#define CHECK_INTERVAL_MS 100

void		(*read_wait_before_snapshot) (void) = NULL;

/* A brief wait for this index has timed out.  Until it is applied, another would only add up. */
static uint64 overdue_index = 0;

static bool
apply_has_failed(void)
{
	return pg_atomic_read_u32(&QuorumShmem->apply_failed) != 0;
}

/*
 * An election is waited for.  A node that has had no quorum for longer fails at once; where that is noticed during the wait, what was waited before
 * counts too.  One that has an index, and the entries up to it, needs no quorum any more.
 */
static bool
is_hopeless(ReaderState state, uint64 index, uint64 waited_ms)
{
	uint64		patience_ms = PATIENCE_ELECTIONS * (uint64) quorum_election_timeout_ms;
	uint64		without_quorum_ms = read_round_ms_without_quorum();

	if (apply_has_failed() || shmem_node_is_out())
		return true;
	if (state == READER_APPLYING && pg_atomic_read_u64(&QuorumShmem->chosen_index) >= index)
		return false;
	if (without_quorum_ms > 0)
		return without_quorum_ms >= patience_ms || (waited_ms >= patience_ms && without_quorum_ms >= patience_ms / 2);
	return state != READER_APPLYING && waited_ms >= ANSWER_PATIENCES * patience_ms;
}

/* The lease says what clients of other nodes may know of.  Not all that is chosen: of what still waits for its turn to be committed here nobody has heard. */
pg_attribute_hot static bool
index_under_lease(ReadExtent extent, uint64 *index)
{
	if (!read_lease_index(index))
		return false;
	*index = Max(*index, turn_told_index());
	if (extent == READ_CHOSEN)
		*index = Max(*index, turn_chosen_index());
	return true;
}

/* What the reader has waited for may have given the name of its database to another one. */
pg_attribute_hot static void
begin_read(void)
{
	read_round_count_read();
	own_database_check_name();
	read_wait_before_snapshot();
}

pg_attribute_hot bool
read_wait_is_skipped(uint64 *read_index)
{
	if (!staleness_is_acceptable(read_index))
		return false;
	own_database_check_name();
	read_wait_before_snapshot();
	return true;
}

/* A lease gives the index, and the tables are mostly there already; else a round is asked for one. */
pg_attribute_hot static bool
wait_for_read_index(ReadExtent extent, bool is_brief, uint64 *read_index)
{
	bool		has_index = index_under_lease(extent, read_index);
	bool		has_waited = false;
	int64		started;
	ReaderState state;

	if (has_index && turn_applied_index() >= *read_index)
	{
		begin_read();
		return true;
	}

	/*
	 * A restored backup of the whole server is in no cluster, so its tables are all there is.  But
	 * a clone that is about to join may be in the clients' host lists, and so is an independent
	 * server's promoted standby.  Both lack the latest commits.  The file is looked at because a
	 * member that has just started has not published its identity yet.
	 */
	if (QuorumShmem->identity.node_id == 0 && !identity_exists())
	{
		*read_index = 0;
		return !identity_is_awaited() && !server_is_detached();
	}
	started = monotonic_us();
	if (is_hopeless(READER_IDLE, 0, 0) || (is_brief && turn_applied_index() < overdue_index))
		return false;
	if (has_index)
		read_round_await_index(*read_index);
	else
		read_round_ask();
	while ((state = read_round_poll(read_index)) != READER_DONE)
	{
		if (is_hopeless(state, *read_index, (uint64) ms_since(started)))
			return false;
		if (is_brief && ms_since(started) >= BRIEF_WAIT_MS)
		{
			/* The lock watcher would abort maintenance that still seems to wait for apply. */
			read_round_leave();
			overdue_index = state == READER_APPLYING ? *read_index : 0;
			return false;
		}
		if (state == READER_FAILED)
			read_round_ask();
		if (has_waited && !lock_yield_if_needed())
			return false;
		wait_a_moment(CHECK_INTERVAL_MS, WAIT_READ);
		has_waited = true;
	}
	if (!has_index)
		pg_atomic_fetch_add_u64(&QuorumShmem->counters.reads_waited, 1);
	overdue_index = 0;
	begin_read();
	return true;
}

pg_attribute_hot bool
read_wait_for_quorum(ReadExtent extent, uint64 *read_index)
{
	return wait_for_read_index(extent, false, read_index);
}

pg_attribute_hot bool
read_wait_briefly(ReadExtent extent, uint64 *read_index)
{
	return wait_for_read_index(extent, true, read_index);
}

/* ---- what is said otherwise ---- */

#define HINT_LOCAL "SET quorum.read_consistency = 'local' reads what this node has."

void
report_no_linearizable_read(void)
{
	NodeStatus	status;
	NodeIdentity identity;
	Refusal		reason = node_refusal(&status, &identity);

	/* For a reader this comes before all other reasons: the tables here no longer advance. */
	if (apply_has_failed())
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
				 errmsg("this node has stopped applying the log: it cannot serve a linearizable read"),
				 errhint("See last_error in quorum.status, and connect to another node. " HINT_LOCAL)));
	if (reason == REFUSAL_LEFT_BEHIND)
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
				 errmsg("this node was left behind by the cluster: it cannot serve a linearizable read"),
				 errdetail_internal("%s", shmem_last_error()),
				 errhint("Connect to a member. To make this node a standalone server that keeps its rows, "
						 "call quorum.leave_cluster(force => true). " HINT_LOCAL)));
	if (reason == REFUSAL_REMOVED)
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
				 errmsg("this node was removed from the cluster: it cannot serve a linearizable read"),
				 errhint("Connect to a member. To make this node a standalone server that keeps its rows, "
						 "call quorum.leave_cluster(). " HINT_LOCAL)));
	if (server_is_detached())
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
				 errmsg("this server is not a member of a cluster: it cannot serve a linearizable read"),
				 errdetail("Its marked tables lack what the cluster has committed since they were copied."),
				 errhint(DETACHED_REMEDY " " HINT_LOCAL)));
	if (reason == REFUSAL_NO_CLUSTER || reason == REFUSAL_STARTING || status.voter_count == 0)
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
				 errmsg("this node is not a running member of a cluster: it cannot serve a linearizable read"),
				 errhint("See quorum.status. " HINT_LOCAL)));
	if (reason == REFUSAL_MINORITY)
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
				 errmsg("no quorum: a linearizable read is not possible"),
				 errdetail_minority(&status, &identity),
				 errhint("Connect to a node in the majority, or retry when more nodes are back. " HINT_LOCAL)));
	ereport(ERROR,
			(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
			 errmsg(status.has_quorum ? "a linearizable read is not possible now" : "no quorum: a linearizable read is not possible"),
			 errdetail("No quorum confirmed the read position of node \"%s\" in time; the node reaches %d of %d voters.",
					   identity.node_name, status.voters_reachable, status.voter_count),
			 errhint("Retry, or connect to another node. " HINT_LOCAL)));
}

/* ---- causal reads ---- */

static void
check_can_apply(void)
{
	require_apply_running();
	if (QuorumShmem->identity.node_id == 0 && !identity_exists())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node is not a member of a cluster"),
				 errhint("Call quorum.create_cluster() or quorum.join_cluster() first.")));
	if (shmem_node_is_out())
		report_node_is_out();
}

/* The leader may be holding that entry back, as long as it knows of nobody who waits for it here. */
static void
await_index(uint64 index)
{
	if (turn_chosen_index() < index)
		read_round_ask_for_news();
	read_round_await_index(index);
}

bool
read_wait_until_applied(uint64 index, int longest_ms)
{
	Deadline	deadline = deadline_in_ms(longest_ms);
	uint64		read_index;

	if (turn_applied_index() >= index)
		return true;
	await_index(index);
	while (read_round_poll(&read_index) != READER_DONE)
		if (apply_has_failed() || shmem_node_is_out() || !wait_until(deadline, CHECK_INTERVAL_MS, WAIT_READ))
			return false;
	return true;
}

/* Without a quorum it goes on waiting: that is what statement_timeout is for. */
Datum
quorum_wait_for(PG_FUNCTION_ARGS)
{
	int64		log_index = PG_GETARG_INT64(0);
	uint64		index;

	if (log_index < 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("log index must not be negative")));
	if (turn_applied_index() < (uint64) log_index)
	{
		await_index((uint64) log_index);
		while (read_round_poll(&index) != READER_DONE)
		{
			check_can_apply();
			wait_a_moment(CHECK_INTERVAL_MS, WAIT_READ);
		}
	}
	own_database_check_name();	/* the log may have renamed it */
	PG_RETURN_VOID();
}

Datum
quorum_last_commit_index(PG_FUNCTION_ARGS)
{
	if (position_last_committed() == 0)
		PG_RETURN_NULL();
	PG_RETURN_INT64((int64) position_last_committed());
}
