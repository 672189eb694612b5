/*
 * consensus_worker.c
 *	  The consensus worker: hosts the Paxos core between shared memory, journal and transport.
 *
 * One per instance, without a database connection.  It is the only reader of clock and random numbers for the core, the only writer of
 * the journal, and must never touch tables.
 *
 * Invariants
 *	 1. Effects are carried out in order: records to the journal, messages, chosen entries; what probes are answered from is published before.
 *	 2. All that the core wants to be sent may leave at once, whatever the disk does: it waits for PERSISTED by itself where it must (core/paxos.h, syncing.c).
 *	 3. The loop never waits long, or others would take this node for dead: not for a slow disk (syncing.c), and a turn takes a bounded number of bytes, from the
 *		backends here, from each stream (inbound.c), and from what a new leader adopts (core).
 *
 * Locks: QuorumShmem->lock for identity and status, the proposal queue's spinlock inside its functions.
 */
#include "postgres.h"

#include "common/pg_prng.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "port/pg_bitutils.h"
#include "postmaster/bgworker.h"
#include "postmaster/interrupt.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "storage/proc.h"
#include "utils/memutils.h"

#include "base/node/acceptor_mark.h"
#include "base/node/config.h"
#include "base/node/late_settings.h"
#include "base/node/identity.h"
#include "base/node/workers.h"
#include "base/util/compat.h"
#include "base/util/monotonic_clock.h"
#include "base/util/wait_events.h"
#include "consensus/claims.h"
#include "consensus/consensus_worker.h"
#include "consensus/published_state.h"
#include "consensus/reports.h"
#include "consensus/successors.h"
#include "consensus/thrifty_trial.h"
#include "consensus/transport/transport.h"
#include "consensus/worker_internal.h"
#include "ipc/apply/open_requests.h"
#include "ipc/apply/rows_to_keep.h"
#include "ipc/flow/bulk_flow.h"
#include "ipc/proposals/abandoned_commits.h"
#include "ipc/proposals/proposal_queue.h"
#include "ipc/proposals/turn.h"
#include "ipc/reads/read_lease.h"
#include "ipc/reads/read_round.h"
#include "ipc/reads/recent_index.h"
#include "ipc/services/lease_clock.h"
#include "ipc/status/node_problems.h"

#define STATUS_INTERVAL_MS 50		/* status in shared memory is at most this old */
#define APPLY_DELAY_MS 25			/* entries that nobody here waits for are gathered this long, or this many, for one local transaction */
#define APPLY_BATCH_ENTRIES 64
#define BUSY_ENTRIES 16			/* a follower of a writer that commits so many in APPLY_DELAY_MS gathers twice as long, … */
#define BUSY_BATCH_ENTRIES 256	/* … or this many */
#define MOST_APPLY_SHARES 4		/* with a longer delay, flow control would take the node to be behind */
#define MOMENT_MS 10000			/* what is waited for sets the latch; this is for lost wakeups only */
#define FAILURE_PREFIX "consensus worker: "
#define FAILURE_SHOWN_MS 3000
#define SPARE_DELAY_MS 10		/* what a commit loses when a voter of the quorum that was asked first is silent */
#define DISTANT_MS 10			/* from this round trip on, a follower learns of its commits before the leader */
#define CLOCK_DRIFT_PERCENT 10	/* chronyd makes a clock up to 8 % faster or slower while it corrects it */

ConsensusWorker worker;

uint64
worker_now_ms(void)
{
	return monotonic_us() / 1000;
}

void
paxos_assertion_failed(const char *condition, const char *file, int line)
{
	ereport(FATAL,
			(errcode(ERRCODE_INTERNAL_ERROR),
			 errmsg("consensus core: assertion \"%s\" failed at %s:%d", condition, file, line),
			 errhint("The worker restarts from its journal. Please report this as a bug.")));
	pg_unreachable();
}

static void *
allocate(void *context, size_t size)
{
	return MemoryContextAllocHuge((MemoryContext) context, size);
}

static void
release(void *context, void *pointer)
{
	pfree(pointer);
}

/* ---- effects ---- */

static void
append_record(const PaxosRecord *record)
{
	JournalPlace place = journal_append(worker.journal, record);

	trimming_note_record(record, place);
	worker.last_record = record->number;
	if (record->type == PAXOS_RECORD_ACCEPTED)
	{
		delivery_note_place(record->slot, place);
		pg_atomic_write_u64(&QuorumShmem->accepted_index, Max(pg_atomic_read_u64(&QuorumShmem->accepted_index), record->slot));
		if (record->value != NULL && record->value->kind == PAXOS_VALUE_DATA && record->value->id.origin != worker.journal_identity.node_id)
		{
			pg_atomic_write_u64(&QuorumShmem->foreign_accepted_index,
								Max(pg_atomic_read_u64(&QuorumShmem->foreign_accepted_index), record->slot));
			open_requests_note_accepted(record->value->id.origin, (const char *) record->value->bytes, record->value->length);
		}
	}
	if (record->type != PAXOS_RECORD_CHOSEN)
		worker.must_sync = true;
	else if (worker.unhinted_config_slot != 0 && record->slot >= worker.unhinted_config_slot)
	{
		worker.must_sync = true;
		worker.unhinted_config_slot = 0;
	}
}

/*
 * A node that forgets that a configuration was chosen needs a quorum of the old one to learn it
 * again, and a removed node may be gone by then.  So the hint that follows it goes to disk at once.
 */
static void
note_configurations(const PaxosEffects *effects)
{
	for (size_t i = 0; i < effects->chosen_count; i++)
		if (effects->chosen[i].value->kind == PAXOS_VALUE_CONFIG)
			worker.unhinted_config_slot = effects->chosen[i].slot;
}

static void
carry_out(const PaxosEffects *effects)
{
	published_state_update(worker.core);
	note_configurations(effects);
	for (size_t i = 0; i < effects->record_count; i++)
		append_record(&effects->records[i]);
	for (size_t i = 0; i < effects->message_count; i++)
		links_send(&effects->messages[i]);
	for (size_t i = 0; i < effects->catch_up_count && worker.catch_up_count < PAXOS_MAX_MEMBERS; i++)
		worker.catch_ups[worker.catch_up_count++] = effects->catch_ups[i];
	successors_note_chosen(effects->chosen, effects->chosen_count);
	if (effects->chosen_count > 0)
		delivery_chosen(effects->chosen, effects->chosen_count);
	for (size_t i = 0; i < effects->read_count; i++)
		read_round_finish(effects->reads[i].read_id, effects->reads[i].ok, effects->reads[i].read_index);
	worker.next_deadline_ms = effects->next_deadline_ms;
}

/* With what of the time since the last event this process has not listened to others. */
PaxosEvent
worker_event(PaxosEventType type)
{
	PaxosEvent	event = {.type = type};
	int64		now = monotonic_us();

	paxos_was_busy(worker.core, links_busy_ms(now));
	event.now_ms = now / 1000;
	event.random = pg_prng_uint64(&pg_global_prng_state);
	return event;
}

void
worker_step(const PaxosEvent *event)
{
	PaxosEffects effects;

	paxos_step(worker.core, event, &effects);
	carry_out(&effects);
}

bool
worker_propose(PaxosValueKind kind, uint64 sequence, const char *bytes, uint32 length)
{
	PaxosEvent	event = worker_event(PAXOS_EVENT_PROPOSAL);
	PaxosEffects effects;
	bool		refused;

	event.kind = kind;
	event.sequence = sequence;
	event.bytes = (const uint8_t *) bytes;
	event.length = length;
	paxos_step(worker.core, &event, &effects);
	refused = effects.proposal_refused;
	carry_out(&effects);
	return !refused;
}

bool
worker_transfer(uint32 node_id)
{
	PaxosEvent	event = worker_event(PAXOS_EVENT_TRANSFER);
	PaxosEffects effects;
	bool		refused;

	event.peer_id = node_id;
	paxos_step(worker.core, &event, &effects);
	refused = effects.transfer_refused;
	carry_out(&effects);
	return !refused;
}

static void
begin_read_round(void)
{
	uint64		number;
	PaxosEvent	event;

	if (!read_round_begin(&number))
		return;
	event = worker_event(PAXOS_EVENT_READ);
	event.read_id = number;
	worker_step(&event);
}

/* ---- the loop ---- */

/* Where other nodes write, too, they are to hear of each entry at once: or their clients would meet conflicts that they need not. */
static void
choose_whom_to_ask(void)
{
	static ThriftyTrial trial;
	uint64		commits;
	uint64		waited_us;
	bool		asks_quorum_first = false;

	if (worker.leads && worker.config.writes == WRITES_LEADER)
	{
		proposal_waits(&commits, &waited_us);
		asks_quorum_first = thrifty_trial_run(&trial, monotonic_us(), commits, waited_us);
	}
	paxos_set_spare_delay(worker.core, asks_quorum_first ? SPARE_DELAY_MS : 0);
}

static void
flush(void)
{
	PaxosEvent	event;

	links_report_traffic();
	links_allow_early_choice();
	choose_whom_to_ask();
	paxos_set_awaited(worker.core, published_state_awaited_slot());
	event = worker_event(PAXOS_EVENT_FLUSH);
	worker_step(&event);
	for (int i = 0; i < worker.catch_up_count; i++)
		catch_up_serve(&worker.catch_ups[i]);
	worker.catch_up_count = 0;
	members_connect_peers();
	reports_exchange();
	transport_flush();
}

/* What ended this worker may end it again soon, as a full disk does at the next write: it stays visible for a while. */
static void
note_running_well(uint64 now_ms)
{
	static uint64 since_ms = 0;

	if (since_ms == 0)
		since_ms = now_ms;
	if (QuorumShmem->consensus_failed_at == 0 || now_ms - since_ms < FAILURE_SHOWN_MS)
		return;
	LWLockAcquire(QuorumShmem->lock, LW_EXCLUSIVE);
	QuorumShmem->consensus_failed_at = 0;
	LWLockRelease(QuorumShmem->lock);
	shmem_withdraw_error(ERROR_OF_CONSENSUS, FAILURE_PREFIX);
}

static void
publish(const PaxosStatus *status)
{
	static uint64 last_published_ms = 0;
	static PaxosRole last_role = PAXOS_LEARNER;
	static uint32 last_leader_id = 0;
	static bool last_has_quorum = false;
	static bool last_hears_leader = false;
	bool		hears_leader = successors_note_leader(status);
	bool		holds_back;
	uint64		now_ms = worker_now_ms();

	if (now_ms < last_published_ms + STATUS_INTERVAL_MS && status->role == last_role &&
		status->leader_id == last_leader_id && status->has_quorum == last_has_quorum && hears_leader == last_hears_leader)
		return;
	if (status->role != last_role)
		ereport(quorum_log_level == LOG || status->role == PAXOS_LEADER || last_role == PAXOS_LEADER ? LOG : quorum_log_level,
				(errmsg("node \"%s\" is now %s in ballot %llu.%u", QuorumShmem->identity.node_name,
						status->role == PAXOS_LEADER ? "leader" : status->role == PAXOS_CANDIDATE ? "candidate" :
						status->role == PAXOS_FOLLOWER ? "follower" : "learner",
						(unsigned long long) status->ballot.round, status->ballot.node_id)));
	last_published_ms = now_ms;
	last_role = status->role;
	last_leader_id = status->leader_id;
	last_has_quorum = status->has_quorum;
	last_hears_leader = hears_leader;
	holds_back = successors_hold_back(status);
	paxos_set_may_lead(worker.core, members_may_lead(status) && !holds_back);
	addresses_propose(status);
	members_promote_learners(status);
	members_raise_log_format(status);
	members_publish_status(status);
	successors_control_flow(status);
	successors_pass_on(status);
	commit_watch_run(status);
	successors_retreat(status);
	handover_to_preferred(status);
	note_running_well(now_ms);
	trimming_publish_lack(status);
	workers_remind_postmaster();
}

/* Where one node writes, nobody on the others listens or waits for a lock: only readers that are content with older rows notice. */
static bool
follows_busy_writer(void)
{
	return worker.config.writes == WRITES_LEADER && !worker.leads && worker.entries_to_apply >= BUSY_ENTRIES;
}

/* Each database needs a local transaction of its own, so each adds to how much is gathered. */
static int
apply_shares(void)
{
	int			databases = pg_popcount64(worker.databases_to_apply);

	return worker.leads || databases == 0 ? 1 : Min(databases, MOST_APPLY_SHARES);
}

static uint64
apply_deadline_ms(void)
{
	int			shares = apply_shares();

	return worker.gathers_entries_since_ms + (uint64) APPLY_DELAY_MS * Max(shares, follows_busy_writer() ? 2 : 1);
}

/*
 * Backends of this node wait for whatever is before them in the log, and readers for what they are to see.  What nobody waits for is gathered: a local
 * transaction for several entries costs little more than one for a single entry.
 */
static void
wake_apply_worker(void)
{
	uint64		now_ms;
	bool		is_urgent = worker.apply_is_urgent;

	worker.apply_is_urgent = false;
	if (worker.entries_to_apply == 0)
		return;
	now_ms = worker_now_ms();
	if (worker.gathers_entries_since_ms == 0)
		worker.gathers_entries_since_ms = now_ms;
	if (!is_urgent && now_ms < apply_deadline_ms() &&
		worker.entries_to_apply / apply_shares() < (follows_busy_writer() ? BUSY_BATCH_ENTRIES : APPLY_BATCH_ENTRIES) &&
		!read_round_gather_entries())
		return;
	worker.entries_to_apply = worker.databases_to_apply = 0;
	worker.gathers_entries_since_ms = 0;
	read_round_gave_entries();
	shmem_wake_apply();
}

static long
time_to_deadline_ms(void)
{
	uint64		now_ms = worker_now_ms();
	uint64		deadline_ms = Min(worker.next_deadline_ms, now_ms + STATUS_INTERVAL_MS);

	deadline_ms = Min(deadline_ms, reports_deadline_ms());
	deadline_ms = Min(deadline_ms, read_round_deadline_ms());
	if (worker.gathers_entries_since_ms != 0)
		deadline_ms = Min(deadline_ms, apply_deadline_ms());
	if (((worker.must_sync || syncing_probe_is_waiting()) && !worker.is_syncing) ||
		deadline_ms <= now_ms || read_round_is_wanted())
		return 0;
	if (worker.gathers)
		return worker.delivered_own ? 0 : 1;	/* what was in flight has landed: the next batch goes */
	return (long) (deadline_ms - now_ms);
}

/* Somebody has put something in place that is to be begun with: a log state, or the word that the cluster goes on elsewhere or with this node alone. */
void
worker_restart_if_wanted(void)
{
	if (pg_atomic_read_u32(&QuorumShmem->consensus_restart_wanted) == 0)
		return;
	ereport(LOG, (errmsg("consensus worker is restarting to load new state")));
	read_round_note_restart();
	proc_exit(1);				/* the postmaster starts it again */
}

static void
one_turn(void)
{
	PaxosStatus status;
	bool		may_write;

	(void) transport_wait(time_to_deadline_ms(), worker.is_syncing ? WAIT_JOURNAL_SYNC : WAIT_CONSENSUS_MAIN);
	CHECK_FOR_INTERRUPTS();
	memory_check();
	memory_look_for_confirmation();
	worker_restart_if_wanted();
	(void) worker_reload_config();
	syncing_end();
	if (worker_now_ms() >= worker.next_deadline_ms)
	{
		PaxosEvent	tick;

		links_report_traffic();
		tick = worker_event(PAXOS_EVENT_TICK);
		worker_step(&tick);
	}
	paxos_status(worker.core, worker_now_ms(), &status);
	worker.leads = status.role == PAXOS_LEADER;
	paxos_set_wants_lease(worker.core, status.has_quorum && read_lease_is_wanted(status.role != PAXOS_LEARNER));
	bulk_flow_note_readers(links_leader_tells_readers_slot(&status) ? status.readers_slot : 0);
	members_note_role(status.role);
	members_weigh_rumour(&status);
	generation_weigh_claim(&status);
	addresses_take_request();
	handover_on_request(&status);
	skip_on_request(&status);
	if (ShutdownRequestPending)
		handover_before_exit(&status);
	worker.apply_is_urgent |= status.outstanding_proposals > 0;
	abandoned_commits_settle(status.oldest_proposal);
	members_note_acceptance(&status);
	may_write = members_may_write(&status);
	pg_atomic_write_u32(&QuorumShmem->may_write, may_write ? 1 : 0);
	lease_clock_run(may_write);
	read_round_note_quorum(status.has_quorum && pg_atomic_read_u32(&QuorumShmem->removed) == 0);
	leader_term_run(&status);
	proposing_run(&status, may_write);
	claims_run(status.leader_id);
	begin_read_round();
	memory_note_peers(&status);
	memory_write_note();
	syncing_inline(&status);
	flush();
	syncing_begin();
	wake_apply_worker();
	recent_index_note_lease();
	publish(&status);
	reports_follow_join(&status);
	trimming_run(&status);
}

/* ---- life ---- */

static void
at_exit(int code, Datum argument)
{
	published_state_withdraw();
	leader_term_end();
	commit_watch_end();
	pg_atomic_write_u64(&QuorumShmem->journal_sync_began, 0);
	pg_atomic_write_u32(&QuorumShmem->may_write, 0);
	lease_clock_run(false);
	bulk_flow_note_readers(0);
	pg_atomic_write_u32(&QuorumShmem->proposals_wanted, 1);
	pg_atomic_write_u64(&QuorumShmem->snapshot_needed, 0);
	read_round_note_quorum(false);
	LWLockAcquire(QuorumShmem->lock, LW_EXCLUSIVE);
	QuorumShmem->consensus_latch = NULL;
	QuorumShmem->consensus_pid = 0;
	QuorumShmem->status.role = NODE_STOPPED;
	QuorumShmem->status.has_quorum = false;
	QuorumShmem->status.leader_id = 0;
	if (QuorumShmem->no_quorum_since == 0)
		QuorumShmem->no_quorum_since = GetCurrentTimestamp();
	LWLockRelease(QuorumShmem->lock);
}

static void
create_core(const IdentityFile *identity)
{
	PaxosSettings settings = {0};

	worker.allocator.allocate = allocate;
	worker.allocator.release = release;
	worker.allocator.context = AllocSetContextCreate(TopMemoryContext, "paxos core", ALLOCSET_DEFAULT_SIZES);
	settings.node_id = identity->node_id;
	settings.heartbeat_interval_ms = quorum_heartbeat_interval_ms;
	settings.election_timeout_ms = quorum_election_timeout_ms;
	settings.window_slots = WINDOW_SLOTS;
	settings.window_bytes = WINDOW_BYTES;
	settings.max_outstanding_proposals = WINDOW_SLOTS / 4;	/* the leader's own leave room for what is forwarded */
	settings.resend_interval_ms = quorum_election_timeout_ms / 2;
	late_settings_take();
	settings.lease_ms = quorum_read_lease_ms;
	settings.longest_lease_ms = LONGEST_READ_LEASE_MS;
	settings.clock_drift_percent = CLOCK_DRIFT_PERCENT;
	settings.distant_ms = DISTANT_MS;
	worker.core = paxos_create(&settings, &worker.allocator);
}

void
worker_wait_a_moment(void)
{
	(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, MOMENT_MS, quorum_wait(WAIT_CONSENSUS_MAIN));
	ResetLatch(MyLatch);
	CHECK_FOR_INTERRUPTS();
	worker_restart_if_wanted();
}

static void
start(void)
{
	IdentityFile identity;
	PaxosEffects effects;

	identity_read(&identity);
	rows_to_keep_publish(&identity);	/* before the apply worker hears that there is a log to be applied */
	pg_atomic_write_u32(&QuorumShmem->removed, 0);	/* found out anew */
	create_core(&identity);
	recovery_run(&identity);
	node_problem_clear(PROBLEM_LOST_STATE);
	addresses_load();
	proposal_queue_reset_owner();
	read_round_reset();
	members_publish_identity(&identity);
	shmem_wake_apply();
	generation_stand_aside();
	memory_check_tables(&identity);
	reports_note_admission(identity.config_slot);
	links_open(&identity);
	recovery_await_kept_rows();
	transport_watch(journal_start_writer(worker.journal));
	paxos_set_silent(worker.core, true);

	worker.started = true;
	paxos_set_incarnation(worker.core, worker.incarnation);
	paxos_start(worker.core, worker_now_ms(), pg_prng_uint64(&pg_global_prng_state), &effects);
	carry_out(&effects);
	links_report_down();
	if (pg_atomic_read_u32(&QuorumShmem->removed) != 0)
		shmem_set_last_error(REMOVED_ERROR);
	else if (QuorumShmem->consensus_failed_at == 0)
		shmem_set_last_error(NULL);
	ereport(LOG,
			(errmsg("consensus worker of node \"%s\" started with log index %llu chosen", identity.node_name,
					(unsigned long long) pg_atomic_read_u64(&QuorumShmem->chosen_index))));
}

/* Whatever stops the worker is shown in quorum.status before the postmaster starts it again. */
static void
run(void)
{
	MemoryContext context = CurrentMemoryContext;
	MemoryContext turn_context = AllocSetContextCreate(TopMemoryContext, "quorum consensus loop", ALLOCSET_DEFAULT_SIZES);

	PG_TRY();
	{
		start();
		pqsignal(SIGTERM, SignalHandlerForShutdownRequest);
		MemoryContextSwitchTo(turn_context);
		for (;;)
		{
			one_turn();
			MemoryContextReset(turn_context);
		}
	}
	PG_CATCH();
	{
		ErrorData  *error;

		MemoryContextSwitchTo(context);
		error = CopyErrorData();
		if (error->sqlerrcode == ERRCODE_DATA_CORRUPTED && (worker.restoring || !journal_exists(QUORUM_DIRECTORY)))
			node_problem_set(PROBLEM_LOST_STATE, error->message);
		shmem_set_last_error(psprintf(FAILURE_PREFIX "%s%s%s", error->message, error->detail ? ": " : "",
									  error->detail ? error->detail : ""));
		QuorumShmem->consensus_failed_at = monotonic_us();
		PG_RE_THROW();
	}
	PG_END_TRY();
}

void
quorum_consensus_worker_main(Datum argument)
{
	worker_accept_signals();
	worker_note_started(WORKER_CONSENSUS);
	show_worker();

	before_shmem_exit(at_exit, (Datum) 0);
	published_state_withdraw();
	acceptor_marks_set_known(false);
	pg_atomic_write_u32(&QuorumShmem->consensus_restart_wanted, 0);
	LWLockAcquire(QuorumShmem->lock, LW_EXCLUSIVE);
	QuorumShmem->consensus_latch = MyLatch;
	LWLockRelease(QuorumShmem->lock);

	if (!identity_exists())
	{
		members_forget_node();
		node_problem_clear(PROBLEM_LOST_STATE);
	}
	LWLockAcquire(QuorumShmem->lock, LW_EXCLUSIVE);
	QuorumShmem->consensus_pid = MyProcPid;
	LWLockRelease(QuorumShmem->lock);
	while (!identity_exists())
		worker_wait_a_moment();
	run();
}
