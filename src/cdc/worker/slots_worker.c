/*
 * slots_worker.c
 *	  The process that keeps this node's logical slots in step with the cluster; see the README.
 *
 * With quorum.cluster_slots it starts with the server.  Otherwise the apply worker starts it if wal_level
 * is logical, and it exits when it has nothing to look after, which frees its place.  Creating a slot
 * starts it again (cdc/slots/slot_requests.c).
 *
 * Locks: those of its transactions.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "base/catalog/service_tables.h"
#include "base/catalog/unfinished_copy.h"
#include "base/node/config.h"
#include "base/node/identity.h"
#include "base/node/log_format.h"
#include "base/node/snapshot_progress.h"
#include "base/node/workers.h"
#include "base/util/wait.h"
#include "base/util/worker_cleanup.h"
#include "base/util/worker_step.h"
#include "cdc/worker/reconcile.h"
#include "cdc/worker/retention.h"
#include "cdc/worker/server_slots.h"
#include "cdc/worker/slot_state.h"
#include "cdc/worker/slots_worker.h"
#include "ipc/proposals/turn.h"
#include "ipc/status/known_nodes.h"
#include "log/markers/marked_commits.h"
#include "log/markers/markers.h"
#include "transaction/reads/read_barrier.h"
#include "transaction/remote/leader_request.h"

#define ROUND_MS 1000
#define MAX_FOLLOW_UPS 20		/* rounds without a pause, each after a report with news */
#define QUORUM_TIMEOUT_MS 10000 /* of a step that waits for other nodes */

static struct
{
	bool		may_work;		/* the cluster and the extension are new enough */
	bool		has_own_rows;	/* in quorum.node_slot */
	bool		has_news;		/* of this round */
	bool		has_sent;
	int			follow_ups;
	int64		reported_us;	/* when the last report began that is applied here; 0: none */
	uint64		lowest_index;
}			worker;

/* ---- steps: each runs in a transaction of its own ---- */

/* The apply worker notes these in shared memory, which a restart loses. */
static void
remember_breaks(void)
{
	XLogRecPtr	resync_lsn = slots_last_resync();
	uint64		gap_index = marked_commits_last_gap();

	if (resync_lsn <= slot_state.resync_lsn && gap_index <= slot_state.gap_index)
		return;
	slot_state.resync_lsn = Max(slot_state.resync_lsn, resync_lsn);
	slot_state.gap_index = Max(slot_state.gap_index, gap_index);
	slot_state_save();
}

static void
check_prerequisites(void)
{
	SlotCatalog catalog = {0};
	SnapshotProgress copy;
	bool		is_copying;
	ListCell   *cell;

	slot_state_load();
	remember_breaks();
	snapshot_progress_get(&copy);
	is_copying = (copy.phase >= SNAPSHOT_CONNECTING && copy.phase <= SNAPSHOT_COMMITTING) ||
		copy_is_unfinished() || !slot_catalog_try_read(&catalog);
	worker.may_work = !is_copying;
	if (is_copying)
		slots_worker_set_error("this node is copying the tables");
	server_slots_restart_idle_timeout(&catalog);
	if (is_copying)
		return;
	worker.has_own_rows = false;
	foreach(cell, catalog.node_slots)
		worker.has_own_rows |= ((NodeSlot *) lfirst(cell))->node_id == QuorumShmem->identity.node_id;
}

/* This needs no quorum, because the disk can fill up without one. */
static void
keep_anchor(void)
{
	ListCell   *cell;

	if (!retention_has_anchor())
	{
		slots_worker_set_ready(false);
		worker.reported_us = 0;
		if (worker.may_work)
		{
			slots_worker_set_error("");
			retention_create_anchor();
		}
	}
	if (retention_has_anchor())
		retention_keep_within_limit();
	foreach(cell, server_slots_list())
		if (((ServerSlot *) lfirst(cell))->id != 0)
			copy_move(lfirst(cell), InvalidXLogRecPtr);
}

static void
catch_up(void)
{
	uint64		read_index;

	if (!read_wait_for_quorum(READ_CHOSEN, &read_index))
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
				 errmsg("this node has no quorum")));
}

static void
synchronize(void)
{
	SlotCatalog catalog;
	SlotReport	report = {0};
	int64		interval_ms = quorum_slot_sync_interval_ms;

	slot_state_load();
	slot_catalog_read(&catalog);
	if (quorum_cluster_slots)
		reconcile_slots(&catalog, &report);
	slot_report_add_slots(&report, &catalog);
	worker.lowest_index = reconcile_lowest_index(&catalog);
	worker.has_news = slot_report_has_news(&report, &catalog);

	/* Even a node without consumers reports now and then: the anchor needs an entry to move on. */
	if (catalog.cluster_slots == NIL)
		interval_ms *= GRACE_INTERVALS;
	if (worker.has_news || (report.node_slots != NIL &&
							(worker.reported_us == 0 || ms_since(worker.reported_us) >= interval_ms)))
	{
		/* The first report of a cluster only has the tables replicated. */
		worker.has_sent = service_table_is_replicated(SERVICE_SLOT);
		slot_report_send(&report);
	}
}

static void
release_wal(void)
{
	if (retention_has_anchor())
		retention_release(worker.lowest_index, worker.reported_us);
}

/* ---- the process ---- */

/* An error is logged once, until another one comes.  Failovers and timeouts are routine. */
static void
note_error(const ErrorData *error)
{
	static char logged[256];
	bool		is_routine = is_passing_error(error->sqlerrcode) ||
		error->sqlerrcode == ERRCODE_QUERY_CANCELED;

	slots_worker_set_error(error->message);
	if (strncmp(logged, error->message, sizeof(logged) - 1) == 0)
		return;
	strlcpy(logged, error->message, sizeof(logged));

	/* That class also has "all replication slots are in use". */
	ereport(is_routine && error->sqlerrcode != ERRCODE_CONFIGURATION_LIMIT_EXCEEDED ? quorum_log_level : LOG,
			(errcode(error->sqlerrcode),
			 errmsg("could not maintain replication slots: %s", error->message),
			 error->detail != NULL ? errdetail_internal("%s", error->detail) : 0,
			 error->hint != NULL ? errhint("%s", error->hint) : 0));
}

/* Returns whether the step succeeded.  A timeout of 0 is none. */
static bool
run_step(void (*step) (void), int timeout_ms)
{
	ErrorData  *error = worker_try_in_transaction(step, timeout_ms);

	if (error != NULL)
		note_error(error);
	return error == NULL;
}

/* Returns whether a report with news was sent. */
static bool
work_with_cluster(void)
{
	int64		began_us = monotonic_us();
	uint64		request = slots_worker_last_request();
	const char *lacking;

	worker.has_sent = false;
	if (!run_step(catch_up, QUORUM_TIMEOUT_MS) || !run_step(synchronize, QUORUM_TIMEOUT_MS))
		return false;
	slots_worker_answer(request);

	/* reported_us is still that of an earlier round, so the table was read after that report. */
	if (quorum_cluster_slots && worker.reported_us != 0)
		(void) run_step(release_wal, 0);
	if (worker.has_sent && run_step(catch_up, QUORUM_TIMEOUT_MS))
		worker.reported_us = began_us;

	/* A writer with the setting off refuses logical messages only once it has a slot's row. */
	lacking = known_nodes_without_cluster_slots();
	slots_worker_set_error(lacking != NULL ? psprintf("quorum.cluster_slots is off on %s", lacking) : "");
	slots_worker_set_ready(worker.reported_us != 0 && lacking == NULL);
	return worker.has_news;
}

static bool
has_slots(void)
{
	return worker.has_own_rows || server_slots_list() != NIL || server_slots_of_other_databases() != NIL;
}

/* Returns how long to sleep. */
static long
one_round(void)
{
	long		pause_ms = Min(ROUND_MS, quorum_slot_sync_interval_ms);

	if (!identity_exists() || pg_atomic_read_u32(&QuorumShmem->removed) != 0 || shmem_is_witness())
	{
		slots_worker_set_error("this server is not a data node of a cluster");
		worker.has_own_rows = false;
		(void) run_step(reconcile_drop_all, 0);
		return pause_ms;
	}

	/* The other workers are still starting. */
	if (slot_catalog_lineage() == 0 || !node_has_started() || !turn_is_initialised())
		return pause_ms / 10;
	if (!run_step(check_prerequisites, 0))
		return pause_ms;
	(void) run_step(quorum_cluster_slots ? keep_anchor : reconcile_drop_all, 0);
	if (worker.may_work && has_slots() && work_with_cluster())
		return ++worker.follow_ups <= MAX_FOLLOW_UPS ? 0 : pause_ms;
	worker.follow_ups = 0;
	return pause_ms;
}

static bool
is_needed(void)
{
	return (quorum_cluster_slots && !shmem_is_witness()) || has_slots();
}

static void
detach(int code, Datum argument)
{
	slots_worker_detach();
}

void
quorum_slots_worker_main(Datum argument)
{
	MemoryContext context = AllocSetContextCreate(TopMemoryContext, "quorum slots",
												  ALLOCSET_DEFAULT_SIZES);

	worker_accept_signals();
	worker_connect();
	before_shmem_exit(detach, (Datum) 0);
	worker.has_own_rows = true; /* until the table has been read */
	while (slots_worker_attach())
	{
		long		pause_ms;

		worker_assert_holds_nothing();
		MemoryContextSwitchTo(context);
		MemoryContextReset(context);
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
		(void) worker_reload_config();
		pause_ms = worker_report_statistics(one_round());

		/* Whoever has created a slot just now may have found this worker still attached. */
		if (!is_needed())
		{
			slots_worker_detach();
			if (!is_needed())
				break;
		}
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, pause_ms,
						 quorum_wait(WAIT_SLOTS_MAIN));
	}
}
