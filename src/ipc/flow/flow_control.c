/*
 * flow_control.c
 *	  See flow_control.h.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/spin.h"

#include "base/node/config.h"
#include "base/util/wait.h"
#include "ipc/flow/flow_control.h"
#include "ipc/proposals/abort_marks.h"
#include "ipc/proposals/turn.h"

#define POLL_MS 100				/* the rate may rise, or be lifted */
#define ACTIVE_MS 2000			/* flow control is shown for this long after a commit has waited */

typedef struct FlowControl
{
	slock_t		mutex;
	volatile bool is_limited;	/* also read without the lock */
	volatile bool streams_wait; /* from when streams lag until one is quick; needs no lock */
	FlowQueue	queue;
	FlowState	state;
	Deadline	active_until;
	Deadline	stream_waits_until;

	/* BatchProgress, and the applied index that it goes beyond.  These need no lock. */
	pg_atomic_uint64 work_after_index;
	pg_atomic_uint64 work;
	pg_atomic_uint32 entry_bytes;
} FlowControl;

static FlowControl *shared = NULL;
static bool is_exempt = false;

static void
initialize_shared(void)
{
	SpinLockInit(&shared->mutex);
	pg_atomic_init_u64(&shared->work_after_index, 0);
	pg_atomic_init_u64(&shared->work, 0);
	pg_atomic_init_u32(&shared->entry_bytes, 0);
}

const SharedArea flow_control_area = {
	.name = "pg_quorum flow control",
	.pointer = &shared,
	.size = sizeof(FlowControl),
	.initialize = initialize_shared
};

void
flow_control_publish(const FlowState *state)
{
	int64		now_us = monotonic_us();

	SpinLockAcquire(&shared->mutex);
	flow_queue_set_rate(&shared->queue, now_us, state->rate);
	shared->state = *state;
	shared->is_limited = state->rate != 0;
	SpinLockRelease(&shared->mutex);
	if (state->streams_lag)
		shared->streams_wait = true;
}

/* ---- apply ---- */

void
flow_control_begin_entry(uint32 change_bytes)
{
	uint64		applied_index = turn_applied_index();

	if (pg_atomic_read_u64(&shared->work_after_index) != applied_index)
	{
		flow_control_forget_work();
		pg_write_barrier();		/* the old work must not be reported with the new index */
		pg_atomic_write_u64(&shared->work_after_index, applied_index);
	}
	pg_atomic_write_u32(&shared->entry_bytes, change_bytes);
	flow_control_count_work(FLOW_ENTRY_COST);
}

void
flow_control_forget_work(void)
{
	pg_atomic_write_u64(&shared->work, 0);
}

void
flow_control_count_work(uint32 bytes)
{
	pg_atomic_fetch_add_u64(&shared->work, bytes);
}

BatchProgress
flow_control_batch_progress(uint64 applied_index)
{
	if (pg_atomic_read_u64(&shared->work_after_index) != applied_index)
		return (BatchProgress) {0};
	pg_read_barrier();
	return (BatchProgress) {pg_atomic_read_u64(&shared->work), pg_atomic_read_u32(&shared->entry_bytes)};
}

/* ---- a committing backend ---- */

void
flow_control_exempt_process(void)
{
	is_exempt = true;
}

static int64
remaining_wait_us(FlowTicket ticket)
{
	int64		now_us = monotonic_us();
	int64		wait_us;

	SpinLockAcquire(&shared->mutex);
	wait_us = flow_queue_wait_us(&shared->queue, now_us, ticket);
	if (wait_us > 0)
		shared->active_until = now_us + ACTIVE_MS * INT64CONST(1000);
	SpinLockRelease(&shared->mutex);
	return wait_us;
}

int
flow_control_longest_wait_ms(void)
{
	if (quorum_commit_timeout_ms == 0)
		return FLOW_LONGEST_WAIT_MS;
	return Min(quorum_commit_timeout_ms, FLOW_LONGEST_WAIT_MS);
}

void
flow_control_count_wait(FlowPass *pass, int64 began_us)
{
	int64		waited_us = monotonic_us() - began_us;

	if (pass->waited_us == 0)
		pg_atomic_fetch_add_u64(&QuorumShmem->counters.transactions_throttled, 1);
	pg_atomic_fetch_add_u64(&QuorumShmem->counters.throttle_wait_us, waited_us);
	pass->waited_us += waited_us;
}

/* Postpones the deadline if the best replica has got beyond *reached. */
static void
note_progress(uint64 *reached, Deadline *deadline)
{
	uint64		now_reached;

	SpinLockAcquire(&shared->mutex);
	now_reached = shared->state.best_index;
	SpinLockRelease(&shared->mutex);
	if (now_reached <= *reached)
		return;
	*reached = now_reached;
	*deadline = deadline_in_ms(flow_control_longest_wait_ms());
}

FlowPass
flow_control_wait(uint64 change_bytes)
{
	FlowPass	pass = {.change_bytes = change_bytes};
	int64		began_us;
	int64		wait_us;
	uint64		reached;
	Deadline	deadline;

	if (!shared->is_limited || is_exempt)
		return pass;
	began_us = monotonic_us();
	SpinLockAcquire(&shared->mutex);
	pass.has_ticket = change_bytes >= shared->state.least_bytes;
	if (pass.has_ticket)
		pass.ticket = flow_queue_enter(&shared->queue, began_us, (double) change_bytes + FLOW_ENTRY_COST);
	reached = shared->state.best_index;
	SpinLockRelease(&shared->mutex);
	if (!pass.has_ticket || (wait_us = remaining_wait_us(pass.ticket)) == 0)
		return pass;

	/*
	 * The transaction holds its locks meanwhile.  If one of them blocks apply, it is marked for
	 * abort and must go on to find that out.  When the time runs out it goes on as well: its commit
	 * is as safe as any other, and an error would turn a slow replica into an outage.
	 */
	Assert(InterruptHoldoffCount == 0);
	deadline = deadline_in_ms(flow_control_longest_wait_ms());
	while (wait_us > 0 && !abort_mark_get_own(NULL) &&
		   wait_until(deadline, (long) Min((wait_us + 999) / 1000, POLL_MS), WAIT_FLOW_CONTROL))
	{
		/* A few clients whose commits take seconds to apply would outrun any fixed wait. */
		if (pass.ticket.lane == FLOW_LARGE_LANE)
			note_progress(&reached, &deadline);
		wait_us = remaining_wait_us(pass.ticket);
	}
	flow_control_count_wait(&pass, began_us);
	return pass;
}

bool
flow_control_streams_wait(void)
{
	return shared->streams_wait && !is_exempt;
}

/* Waiting costs a round of reports, too much for a series that the replicas can follow. */
void
flow_control_note_stream(int64 began_us)
{
	if (ms_since(began_us) < quorum_max_apply_lag_ms || quorum_max_apply_lag_ms == 0)
		shared->streams_wait = false;
}

void
flow_control_show_stream_wait(void)
{
	Deadline	until = deadline_in_ms(ACTIVE_MS);

	SpinLockAcquire(&shared->mutex);
	shared->stream_waits_until = until;
	SpinLockRelease(&shared->mutex);
}

void
flow_control_note_entry(const FlowPass *pass, uint64 entry_bytes, bool holds_changes)
{
	uint64		charged_bytes = holds_changes ? pass->change_bytes : 0;

	if (!pass->has_ticket || entry_bytes <= charged_bytes)
		return;
	SpinLockAcquire(&shared->mutex);
	flow_queue_charge(&shared->queue, pass->ticket, (double) (entry_bytes - charged_bytes));
	SpinLockRelease(&shared->mutex);
}

/* ---- monitoring ---- */

bool
flow_control_is_active(double *rate, uint32 *node_id)
{
	Deadline	active_until;

	SpinLockAcquire(&shared->mutex);
	*rate = shared->state.rate;
	*node_id = shared->state.limiting_node_id;
	active_until = Max(*rate != 0 ? shared->active_until : 0, shared->stream_waits_until);
	SpinLockRelease(&shared->mutex);
	return !deadline_has_passed(active_until);
}

int64
flow_control_backlog_us(uint32 node_id)
{
	int64		backlog_us = -1;

	SpinLockAcquire(&shared->mutex);
	for (int i = 0; i < shared->state.node_count; i++)
		if (shared->state.nodes[i].node_id == node_id)
			backlog_us = shared->state.nodes[i].backlog_us;
	SpinLockRelease(&shared->mutex);
	return backlog_us;
}

bool
flow_control_node_is_current(void)
{
	Deadline	current_until;

	SpinLockAcquire(&shared->mutex);
	current_until = shared->state.current_until_us;
	SpinLockRelease(&shared->mutex);
	return !deadline_has_passed(current_until);
}
