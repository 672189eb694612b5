/*
 * flow_control.c
 *	  See flow_control.h.
 */
#include "postgres.h"

#include "storage/shmem.h"
#include "storage/spin.h"

#include "base/node/config.h"
#include "base/util/wait.h"
#include "ipc/doomed.h"
#include "ipc/flow_control.h"

#define POLL_MS 100				/* the rate may rise, or be lifted */
#define ACTIVE_MS 2000			/* flow control is shown for this long after a commit has waited */

typedef struct FlowControl
{
	slock_t		mutex;
	volatile bool is_limited;	/* also read without the lock */
	FlowQueue	queue;
	FlowState	state;
	Deadline	active_until;
} FlowControl;

static FlowControl *shared = NULL;
static bool is_exempt = false;

Size
flow_control_shmem_size(void)
{
	return MAXALIGN(sizeof(FlowControl));
}

void
flow_control_shmem_startup(void)
{
	bool		found;

	shared = ShmemInitStruct("pg_quorum flow control", flow_control_shmem_size(), &found);
	if (found)
		return;
	memset(shared, 0, sizeof(FlowControl));
	SpinLockInit(&shared->mutex);
}

void
flow_control_publish(const FlowState *state)
{
	int64		now_us = monotonic_us();

	SpinLockAcquire(&shared->mutex);
	flow_queue_set_rate(&shared->queue, now_us, state->rate);
	shared->state = *state;
	shared->is_limited = state->rate != 0;
	SpinLockRelease(&shared->mutex);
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

static int
longest_wait_ms(void)
{
	if (quorum_commit_timeout_ms == 0)
		return FLOW_LONGEST_WAIT_MS;
	return Min(quorum_commit_timeout_ms, FLOW_LONGEST_WAIT_MS);
}

static bool
is_held(bool is_streamed)
{
	return is_streamed && !is_exempt && *(volatile bool *) &shared->state.holds_streamed;
}

static int64
next_wait_us(FlowPass *pass, bool is_streamed)
{
	if (is_held(is_streamed))
		return POLL_MS * INT64CONST(1000);
	if (!pass->has_ticket && shared->is_limited && !is_exempt)
	{
		int64		now_us = monotonic_us();

		SpinLockAcquire(&shared->mutex);
		pass->ticket = flow_queue_enter(&shared->queue, now_us, (double) pass->change_bytes + FLOW_ENTRY_COST);
		SpinLockRelease(&shared->mutex);
		pass->has_ticket = true;
	}
	return pass->has_ticket ? remaining_wait_us(pass->ticket) : 0;
}

FlowPass
flow_control_wait(uint64 change_bytes, bool is_streamed)
{
	FlowPass	pass = {.change_bytes = change_bytes};
	int64		began_us;
	int64		wait_us;
	Deadline	deadline;

	if ((wait_us = next_wait_us(&pass, is_streamed)) == 0)
		return pass;
	began_us = monotonic_us();

	/*
	 * The transaction holds its locks meanwhile.  If one of them blocks apply, it is marked for
	 * abort and must go on to find that out.  When the time runs out it goes on as well: its commit
	 * is as safe as any other, and an error would turn a slow replica into an outage.
	 */
	deadline = deadline_in_ms(longest_wait_ms());
	while (wait_us > 0 && !proposal_own_doom(NULL) &&
		   wait_until(deadline, (long) Min((wait_us + 999) / 1000, POLL_MS), WAIT_FLOW_CONTROL))
		wait_us = next_wait_us(&pass, is_streamed);

	pass.waited_us = monotonic_us() - began_us;
	pg_atomic_fetch_add_u64(&QuorumShmem->counters.transactions_throttled, 1);
	pg_atomic_fetch_add_u64(&QuorumShmem->counters.throttle_wait_us, pass.waited_us);
	return pass;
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
	active_until = shared->active_until;
	SpinLockRelease(&shared->mutex);
	return *rate != 0 && !deadline_has_passed(active_until);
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
