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

#include "api/services/keeper.h"
#include "api/services/messages.h"
#include "base/catalog/local_objects.h"
#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/node/worker_failures.h"
#include "base/node/workers.h"
#include "base/util/hook_call.h"
#include "consensus/consensus_worker.h"
#include "consensus/published_state.h"
#include "consensus/transport/socket_handover.h"
#include "ipc/bulk_flow.h"
#include "ipc/doorbell.h"
#include "ipc/known_nodes.h"
#include "ipc/lease_clock.h"
#include "ipc/office.h"
#include "ipc/proposal_queue.h"
#include "ipc/read_lease.h"
#include "ipc/read_round.h"
#include "ipc/service_changes.h"
#include "ipc/waiting_line.h"
#include "log/entries/token_memory.h"
#include "log/sequences/sequence_reserves.h"
#include "replica/apply/ahead.h"
#include "replica/tables/current_entry.h"
#include "replica/verify/check_worker.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/certified_keys.h"
#include "transaction/capture/foreign_tables.h"
#include "transaction/capture/notifications.h"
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

static void
request_hook(void)
{
	if (previous_shmem_request_hook)
		previous_shmem_request_hook();
	shmem_request();
	RequestAddinShmemSpace(proposal_queue_shmem_size());
	RequestAddinShmemSpace(doorbell_shmem_size());
	RequestAddinShmemSpace(waiting_line_shmem_size());
	RequestAddinShmemSpace(ahead_shmem_size());
	RequestAddinShmemSpace(bulk_flow_shmem_size());
	RequestAddinShmemSpace(read_round_shmem_size());
	RequestAddinShmemSpace(read_lease_shmem_size());
	RequestAddinShmemSpace(token_memory_shmem_size());
	RequestAddinShmemSpace(published_state_shmem_size());
	RequestAddinShmemSpace(current_entry_shmem_size());
	RequestAddinShmemSpace(conflicts_shmem_size());
	RequestAddinShmemSpace(office_shmem_size());
	RequestAddinShmemSpace(sequence_reserves_shmem_size());
	RequestAddinShmemSpace(service_changes_shmem_size());
	RequestAddinShmemSpace(keeper_shmem_size());
	RequestAddinShmemSpace(messages_shmem_size());
	RequestAddinShmemSpace(worker_failures_shmem_size());
	lease_clock_shmem_request();
	known_nodes_shmem_request();
	session_signal_shmem_request();
}

static void
startup_hook(void)
{
	if (previous_shmem_startup_hook)
		previous_shmem_startup_hook();
	shmem_startup();
	socket_handover_drop();		/* of processes that a crash has ended */
	LWLockAcquire(AddinShmemInitLock, LW_EXCLUSIVE);
	proposal_queue_shmem_startup();
	doorbell_shmem_startup();
	waiting_line_shmem_startup();
	ahead_shmem_startup();
	bulk_flow_shmem_startup();
	read_round_shmem_startup();
	read_lease_shmem_startup();
	token_memory_shmem_startup();
	published_state_shmem_startup();
	current_entry_shmem_startup();
	conflicts_shmem_startup();
	office_shmem_startup();
	sequence_reserves_shmem_startup();
	service_changes_shmem_startup();
	keeper_shmem_startup();
	messages_shmem_startup();
	worker_failures_shmem_startup();
	lease_clock_shmem_startup();
	known_nodes_shmem_startup();
	session_signal_shmem_startup();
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
	local_objects_init();
	if (IsBinaryUpgrade)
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
	certified_keys_init();
	notifications_init();
	foreign_tables_init();
	maintenance_scope_init();
	active_snapshot_init();
	held_peers_init();
	commit_gate_init();
	read_wait_before_snapshot = log_order_before_snapshot;
	token_promise_on_use = services_note_use;
	idle_abort_init();
	login_triggers_init();
	writer_init();
	published_state_init();
	socket_handover_init();
	doorbell_init();

	register_worker(worker_names[WORKER_CONSENSUS], "quorum_consensus_worker_main", false);
	register_worker(worker_names[WORKER_COMPACTOR], "quorum_compactor_main", false);
	register_worker(worker_names[WORKER_APPLY], "quorum_apply_worker_main", true);
	register_worker(worker_names[WORKER_LOCK_WATCHER], "quorum_lock_watcher_main", false);
	register_worker(worker_names[WORKER_CHECK], "quorum_check_worker_main", true);
}
