/*
 * published_state.c
 *	  What read probes are answered from, in shared memory.
 *
 * A linearizable read costs a question to another node and its answer.  Whoever reads the link there answers it, the consensus worker or a stream backend, from what
 * that worker has published here: so no other process is woken.
 *
 * Runs in the consensus worker (update, withdraw, answer) and in stream backends (answer).  Must never be older than an effect of the core that somebody
 * has seen (paxos.h, PaxosReadState): the worker updates it before it carries out effects, and a backend reads it after it has received the probe.
 *
 * A worker that ceases, and what its stream backends may still say
 *	It exits (SIGTERM, an error, an assertion, a restart to look at what was put in place for it, as leave_cluster does): withdrawn in its at_exit().
 *	It stays without taking part (refused as having forgotten, left behind, no identity): withdrawn before, and nothing is published again.
 *	It is killed: the state stays until the postmaster has ended all backends and made shared memory anew.  It is true meanwhile: only that worker could
 *	promise anything, and what it had promised is published before anybody hears of it.
 *	A removed node's worker goes on, and so does its state: its promises count for those who have not heard of the removal (members.c).
 *	Another worker begins, perhaps of another node: streams of earlier ones are not answered from its state (peer_stream.c, invariant 4).
 *
 * Locks: the spinlock here, for copies of a few dozen bytes.
 */
#include "postgres.h"

#include "port/atomics.h"
#include "storage/spin.h"

#include "consensus/published_state.h"
#include "consensus/reports.h"
#include "consensus/transport/transport.h"
#include "ipc/reads/read_lease.h"
#include "ipc/reads/recent_index.h"
#include "ipc/status/node_report.h"

typedef struct PublishedState
{
	slock_t		mutex;
	PaxosReadState state;
	pg_atomic_uint64 awaited_slot;	/* readers of other nodes were told to wait until they have applied this.  A hint, so who writes does not look first */
} PublishedState;

static PublishedState *published = NULL;

static void
initialize_shared(void)
{
	SpinLockInit(&published->mutex);
	pg_atomic_init_u64(&published->awaited_slot, 0);
}

const SharedArea published_state_area = {
	.name = "pg_quorum published state",
	.pointer = &published,
	.size = sizeof(PublishedState),
	.initialize = initialize_shared
};

static void
publish(const PaxosReadState *state)
{
	SpinLockAcquire(&published->mutex);
	published->state = *state;
	SpinLockRelease(&published->mutex);
}

/* Only the worker writes, so it may compare without the lock. */
void
published_state_update(const PaxosCore *core)
{
	PaxosReadState state;

	paxos_read_state(core, &state);
	if (memcmp(&state, &published->state, sizeof(state)) == 0)
		return;
	publish(&state);
	read_lease_note_awaited_commit(state.awaits_commit);
	read_lease_publish(state.lease_until_ms, state.told_slot, Max(state.lease_until_ms, state.holds_until_ms));
}

void
published_state_withdraw(void)
{
	static const PaxosReadState nothing = {0};

	read_lease_note_awaited_commit(false);
	read_lease_publish(0, 0, 0);
	recent_index_forget();
	publish(&nothing);
	pg_atomic_write_u64(&published->awaited_slot, 0);	/* the next log may be a shorter one */
}

/* Read probes, and reports on how nodes are. */
static size_t
answer(uint32 from, const uint8 *frame, size_t length, uint8 *buffer, size_t capacity)
{
	PaxosReadState state;
	size_t		answer_length;

	if (report_frame_is_one(frame, length))
		return reports_answer(from, frame, length, buffer, capacity);
	SpinLockAcquire(&published->mutex);
	state = published->state;
	SpinLockRelease(&published->mutex);
	answer_length = paxos_answer_probe(&state, from, frame, length, buffer, capacity);
	if (answer_length > 0 && state.leads)
		pg_atomic_write_u64(&published->awaited_slot, state.chosen_slot);
	return answer_length;
}

PaxosSlot
published_state_awaited_slot(void)
{
	return pg_atomic_read_u64(&published->awaited_slot);
}

void
published_state_init(void)
{
	transport_answer_hook = answer;
}
