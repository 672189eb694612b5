/*
 * pg_quorum.c
 *	  Entry point of the library: wires settings, shared memory, transaction hooks and background workers.
 *
 * Runs in the postmaster.  Nothing else belongs here.
 */
#include "postgres.h"

#include "fmgr.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "storage/lwlock.h"
#include "storage/shmem.h"

#include "api/cluster/restored_server.h"
#include "api/services/expiry.h"
#include "api/services/keeper.h"
#include "api/services/messages.h"
#include "api/views/stats_view.h"
#include "base/catalog/database_state.h"
#include "base/catalog/local_objects.h"
#include "base/catalog/unfinished_copy.h"
#include "base/node/acceptor_mark.h"
#include "base/node/check_job.h"
#include "base/node/config.h"
#include "base/node/log_holds.h"
#include "base/node/maintenance.h"
#include "base/node/shmem.h"
#include "base/node/snapshot_progress.h"
#include "base/node/worker_failures.h"
#include "base/node/workers.h"
#include "base/util/hook_call.h"
#include "cdc/decoding/diversion.h"
#include "cdc/decoding/plugin_wrapper.h"
#include "cdc/slots/slot_requests.h"
#include "consensus/compactor.h"
#include "consensus/consensus_worker.h"
#include "consensus/published_state.h"
#include "consensus/transport/inbound.h"
#include "consensus/transport/socket_handover.h"
#include "ipc/bulk_flow.h"
#include "ipc/failover_watch.h"
#include "ipc/flow_control.h"
#include "ipc/known_nodes.h"
#include "ipc/lease_clock.h"
#include "ipc/office.h"
#include "ipc/open_requests.h"
#include "ipc/pinned_table.h"
#include "ipc/proposal_queue.h"
#include "ipc/read_lease.h"
#include "ipc/read_round.h"
#include "ipc/resync_state.h"
#include "ipc/rows_to_keep.h"
#include "ipc/service_changes.h"
#include "ipc/waiting_line.h"
#include "log/entries/token_memory.h"
#include "log/markers/marked_commits.h"
#include "log/sequences/number_shares.h"
#include "log/sequences/sequence_reserves.h"
#include "replica/apply/ahead.h"
#include "replica/apply/unlogged_tables.h"
#include "replica/resync/dead_files.h"
#include "replica/subscriptions/subscriptions.h"
#include "replica/verify/check_worker.h"
#include "schema/extensions/applied_tables.h"
#include "schema/roles/other_databases.h"
#include "schema/types/type_renumber.h"
#include "tables/current_entry.h"
#include "tables/index_builder.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/certified_keys.h"
#include "transaction/capture/complete.h"
#include "transaction/capture/foreign_tables.h"
#include "transaction/capture/notifications.h"
#include "transaction/capture/xid_floor.h"
#include "transaction/commit/log_order.h"
#include "transaction/reads/active_snapshot.h"
#include "transaction/reads/read_barrier.h"
#include "transaction/remote/held_peers.h"
#include "transaction/sessions/conflicts.h"
#include "transaction/sessions/idle_abort.h"
#include "transaction/sessions/login_triggers.h"
#include "transaction/sessions/session_signal.h"
#include "transaction/sessions/writer.h"

PG_MODULE_MAGIC;

void		_PG_init(void);

static shmem_request_hook_type previous_shmem_request_hook = NULL;
static shmem_startup_hook_type previous_shmem_startup_hook = NULL;

/* The modules with shared memory of their own.  One that also needs an LWLock makes its request itself. */
static const struct
{
	void		(*startup) (void);
	Size		(*size) (void);
	void		(*request) (void);
}			shmem_users[] = {
	{proposal_queue_shmem_startup, .size = proposal_queue_shmem_size},
	{waiting_line_shmem_startup, .size = waiting_line_shmem_size},
	{ahead_shmem_startup, .size = ahead_shmem_size},
	{open_requests_shmem_startup, .size = open_requests_shmem_size},
	{bulk_flow_shmem_startup, .size = bulk_flow_shmem_size},
	{read_round_shmem_startup, .size = read_round_shmem_size},
	{read_lease_shmem_startup, .size = read_lease_shmem_size},
	{token_memory_shmem_startup, .size = token_memory_shmem_size},
	{published_state_shmem_startup, .size = published_state_shmem_size},
	{current_entry_shmem_startup, .size = current_entry_shmem_size},
	{conflicts_shmem_startup, .size = conflicts_shmem_size},
	{office_shmem_startup, .size = office_shmem_size},
	{sequence_reserves_shmem_startup, .size = sequence_reserves_shmem_size},
	{service_changes_shmem_startup, .size = service_changes_shmem_size},
	{keeper_shmem_startup, .size = keeper_shmem_size},
	{expiry_shmem_startup, .size = expiry_shmem_size},
	{messages_shmem_startup, .size = messages_shmem_size},
	{subscriptions_shmem_startup, .size = subscriptions_shmem_size},
	{worker_failures_shmem_startup, .size = worker_failures_shmem_size},
	{maintenance_shmem_startup, .size = maintenance_shmem_size},
	{acceptor_marks_shmem_startup, .size = acceptor_marks_shmem_size},
	{check_job_shmem_startup, .size = check_job_shmem_size},
	{pinned_table_shmem_startup, .size = pinned_table_shmem_size},
	{rows_to_keep_shmem_startup, .size = rows_to_keep_shmem_size},
	{log_holds_shmem_startup, .size = log_holds_shmem_size},
	{stats_view_shmem_startup, .size = stats_view_shmem_size},
	{inbound_shmem_startup, .size = inbound_shmem_size},
	{compactor_shmem_startup, .size = compactor_shmem_size},
	{index_builder_shmem_startup, .size = index_builder_shmem_size},
	{number_shares_shmem_startup, .size = number_shares_shmem_size},
	{resync_state_shmem_startup, .size = resync_state_shmem_size},
	{failover_watch_shmem_startup, .size = failover_watch_shmem_size},
	{flow_control_shmem_startup, .size = flow_control_shmem_size},
	{database_state_shmem_startup, .size = database_state_shmem_size},
	{workers_shmem_startup, .size = workers_shmem_size},
	{snapshot_progress_shmem_startup, .size = snapshot_progress_shmem_size},
	{unfinished_copy_shmem_startup, .size = unfinished_copy_shmem_size},
	{diversion_shmem_startup, .size = diversion_shmem_size},
	{dead_files_shmem_startup, .size = dead_files_shmem_size},
	{complete_shmem_startup, .size = complete_shmem_size},
	{xid_floor_shmem_startup, .size = xid_floor_shmem_size},
	{slot_requests_shmem_startup, .size = slot_requests_shmem_size},
	{marked_commits_shmem_startup, .size = marked_commits_shmem_size},
	{lease_clock_shmem_startup, .request = lease_clock_shmem_request},
	{known_nodes_shmem_startup, .request = known_nodes_shmem_request},
	{session_signal_shmem_startup, .request = session_signal_shmem_request},
};

static void
request_hook(void)
{
	if (previous_shmem_request_hook)
		previous_shmem_request_hook();
	shmem_request();
	for (int i = 0; i < lengthof(shmem_users); i++)
	{
		if (shmem_users[i].size != NULL)
			RequestAddinShmemSpace(shmem_users[i].size());
		else
			shmem_users[i].request();
	}
}

static void
startup_hook(void)
{
	if (previous_shmem_startup_hook)
		previous_shmem_startup_hook();
	restored_server_start();
	shmem_startup();
	socket_handover_drop();		/* of processes that a crash has ended */
	LWLockAcquire(AddinShmemInitLock, LW_EXCLUSIVE);
	for (int i = 0; i < lengthof(shmem_users); i++)
		shmem_users[i].startup();
	LWLockRelease(AddinShmemInitLock);
}

static void
register_worker(const char *name, const char *function, bool connects)
{
	BackgroundWorker worker;

	worker_describe(&worker, name, function, 1);
	if (!connects)
		worker.bgw_flags &= ~BGWORKER_BACKEND_DATABASE_CONNECTION;
	RegisterBackgroundWorker(&worker);
}

void
_PG_init(void)
{
	/* pg_upgrade dumps the schema of one server and restores it into another: nothing is to guard tables, link or apply meanwhile. */
	if (IsBinaryUpgrade)
	{
		local_objects_register_provider();
		return;
	}

	if (plugin_wrapper_is_second_copy())
		return;
	if (!process_shared_preload_libraries_in_progress)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("pg_quorum must be loaded at server start"),
				 errhint("Add pg_quorum to shared_preload_libraries and restart the server.")));

	config_define_settings();
	previous_shmem_request_hook = shmem_request_hook;
	shmem_request_hook = request_hook;
	previous_shmem_startup_hook = shmem_startup_hook;
	shmem_startup_hook = startup_hook;

	hooks_install();
	capture_init();
	type_renumber_init();
	read_wait_before_snapshot = log_order_before_snapshot;
	token_promise_on_use = services_note_use;
	service_changes_on_locks = expiry_note_change;
	idle_abort_init();
	writer_init();
	plugin_wrapper_init();
	published_state_init();
	socket_handover_init();

	register_worker(worker_names[WORKER_CONSENSUS], "quorum_consensus_worker_main", false);
	register_worker(worker_names[WORKER_COMPACTOR], "quorum_compactor_main", false);
	register_worker(worker_names[WORKER_APPLY], "quorum_apply_worker_main", true);
	register_worker(worker_names[WORKER_LOCK_WATCHER], "quorum_lock_watcher_main", false);
	register_worker(worker_names[WORKER_CHECK], "quorum_check_worker_main", true);
	if (quorum_cluster_slots)
		register_worker(SLOTS_WORKER_NAME, SLOTS_WORKER_FUNCTION, true);
}
