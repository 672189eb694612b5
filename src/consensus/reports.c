/*
 * reports.c
 *	  Exchanges status reports with the other nodes, for quorum.nodes (ipc/status/known_nodes.h).
 *
 * Each member is sent a report several times a second, and the process that reads the link there
 * replies with its own node's report.  This tests every link in both directions, even between
 * followers, which exchange nothing else.  A link that takes reports but returns no replies is
 * shown as down.
 *
 * Process: consensus worker; reports_answer() also runs in stream backends.  The safety of
 * consensus must never depend on a report.
 *
 * Locks: those of known_nodes.h.
 */
#include "postgres.h"

#include "base/util/monotonic_clock.h"
#include "consensus/reports.h"
#include "consensus/transport/transport.h"
#include "consensus/worker_internal.h"
#include "ipc/apply/open_requests.h"
#include "ipc/apply/rows_to_keep.h"
#include "ipc/proposals/turn.h"
#include "ipc/status/failover_watch.h"
#include "ipc/status/known_nodes.h"
#include "log/entries/index_times.h"

#define FEW_MEMBERS 5				/* larger clusters report less often, as traffic is quadratic */
#define NEAR_US 500				/* a node is near if its round trip is shorter than this */

/*
 * A slower reply raises the estimate by 1/32 of the difference, since one late reply means little.
 */
#define SMOOTHING_DIVISOR 32
#define QUESTION_INTERVAL_MS 2
#define JOINED_LAG_MS 500		/* a joining node has caught up when its lag is less */
#define LONGEST_SILENCE 5			/* unanswered reports after which a link counts as down */

typedef struct Listener
{
	uint32		node_id;
	int			unanswered;		/* reports sent since its last reply */
	int64		sent_at;		/* monotonic_us() of the first of these */

	/* Round-trip time, or 0 if unknown; follows the recent minimum, since busy nodes reply late. */
	int64		distance_us;

	TimestampTz silent_since;	/* 0 while it replies */
} Listener;

static uint64 next_round_ms = 0;
static uint64 next_question_ms = 0;
static uint64 admission_index = 0;	/* of the entry that made this node a member */
static Listener listeners[QUORUM_MAX_MEMBERS];
static IndexTimes chosen_times;		/* when each index was known to be chosen */

/* ---- exchange ---- */

static Listener *
find_listener(uint32 node_id)
{
	Listener   *free_place = &listeners[0];

	for (int i = 0; i < QUORUM_MAX_MEMBERS; i++)
	{
		if (listeners[i].node_id == node_id)
			return &listeners[i];
		if (member_config_find(&worker.config, listeners[i].node_id) == NULL)
			free_place = &listeners[i];
	}
	*free_place = (Listener) {.node_id = node_id};
	return free_place;
}

static void
note_round_trip(Listener *listener, int64 took_us)
{
	known_nodes_note_round_trip(listener->node_id, took_us);
	if (listener->distance_us == 0 || took_us < listener->distance_us)
		listener->distance_us = took_us;
	else
		listener->distance_us += Min(took_us - listener->distance_us, NEAR_US) / SMOOTHING_DIVISOR;
}

static void
note_answer(uint32 node_id)
{
	Listener   *listener = find_listener(node_id);

	/* With several reports outstanding, it is not known which one this reply is for. */
	if (listener->unanswered == 1)
		note_round_trip(listener, monotonic_us() - listener->sent_at);
	listener->unanswered = 0;
	listener->silent_since = 0;
}

static void
send_report(uint32 node_id)
{
	uint8	   *frame = worker_frame_buffer(TRANSPORT_ANSWER_BYTES);
	Listener   *listener = find_listener(node_id);
	size_t		length;

	if (transport_peer_version(node_id) == 0)
	{
		/* The link is down, which is shown anyway. */
		*listener = (Listener) {.node_id = node_id};
		return;
	}
	length = known_nodes_write(node_id, frame, TRANSPORT_ANSWER_BYTES);
	if (length == 0 || !transport_send(node_id, frame, length, true))
		return;
	if (listener->unanswered++ == 0)
		listener->sent_at = monotonic_us();
}

/* A session waits for the others to apply an entry or its chunks: ask them often, with one question at a time. */
static void
ask_for_progress(uint64 now_ms)
{
	uint64		awaited_index = known_nodes_awaited_index();

	if (now_ms < next_question_ms)
		return;
	if (known_nodes_take_request())
		awaited_index = PG_UINT64_MAX;
	if (awaited_index == 0)
		return;
	next_question_ms = now_ms + QUESTION_INTERVAL_MS;
	for (int i = 0; i < worker.config.member_count; i++)
	{
		uint32		node_id = worker.config.members[i].node_id;
		KnownNode	node;

		if (known_nodes_find(node_id, &node) && node.report.applied_index < awaited_index &&
			!worker.config.members[i].is_witness && find_listener(node_id)->unanswered == 0)
			send_report(node_id);
	}
}

/* The leader's client waits until DDL is applied here.  A question that comes too soon costs it a round trip. */
static void
report_applied_ddl(void)
{
	static uint64 told_index = 0;
	uint64		index = open_requests_last_commit_index();
	uint32		leader_id = QuorumShmem->status.leader_id;	/* only this process writes it */

	if (index == told_index || !turn_is_initialised() || turn_applied_index() < index)
		return;
	told_index = index;
	if (leader_id != 0 && leader_id != worker.journal_identity.node_id && reports_round_trip_ms(leader_id) > 0)
		send_report(leader_id);
}

uint64
reports_deadline_ms(void)
{
	return known_nodes_awaited_index() != 0 ? next_question_ms : PG_UINT64_MAX;
}

void
reports_exchange(void)
{
	uint64		now_ms = worker_now_ms();

	ask_for_progress(now_ms);
	report_applied_ddl();
	if (now_ms < next_round_ms)
		return;
	next_round_ms = now_ms + REPORT_INTERVAL_MS * Max(1, worker.config.member_count / FEW_MEMBERS);
	for (int i = 0; i < worker.config.member_count; i++)
		if (worker.config.members[i].node_id != worker.journal_identity.node_id)
			send_report(worker.config.members[i].node_id);
	failover_watch_look();
}

bool
reports_take_answer(uint32 from, const uint8 *frame, size_t length)
{
	note_answer(from);
	return known_nodes_read(from, false, frame, length);
}

size_t
reports_answer(uint32 from, const uint8 *frame, size_t length, uint8 *buffer, size_t capacity)
{
	return known_nodes_read(from, true, frame, length) ? known_nodes_write(from, buffer, capacity) : 0;
}

/* ---- distance and lag ---- */

static int64
distance_us(uint32 node_id)
{
	for (int i = 0; i < QUORUM_MAX_MEMBERS; i++)
		if (listeners[i].node_id == node_id)
			return listeners[i].distance_us;
	return 0;
}

static bool
is_near(uint32 node_id)
{
	return distance_us(node_id) < NEAR_US;
}

int64
reports_round_trip_ms(uint32 node_id)
{
	return distance_us(node_id) / 1000;
}

bool
reports_quorum_is_near(const PaxosStatus *status)
{
	uint32		near_count = 1; /* this node */

	if (status->role != PAXOS_LEADER)
		return is_near(status->leader_id);
	for (uint32 i = 0; i < status->peer_count; i++)
		near_count += status->peers[i].is_voter && status->peers[i].link_up && is_near(status->peers[i].node_id);
	return near_count >= status->quorum_size;
}

void
reports_note_chosen(const PaxosStatus *status)
{
	index_times_note(&chosen_times, Max(status->chosen_slot, status->leader_chosen_slot), (int64) worker_now_ms());
}

/* Returns the highest index that was known to be chosen at that time. */
static uint64
chosen_at(int64 time_ms)
{
	uint32		place = chosen_times.count;

	while (place > 0 && chosen_times.samples[place - 1].begun_ms > time_ms)
		place--;
	return place > 0 ? chosen_times.samples[place - 1].index : 0;
}

static int64
lag_ms_at(uint64 applied_index, int64 time_ms)
{
	int64		age_ms;

	if (chosen_at(time_ms) <= applied_index || !index_times_age(&chosen_times, applied_index + 1, time_ms, &age_ms))
		return 0;
	return Max(0, age_ms);
}

int64
reports_own_lag_ms(void)
{
	return lag_ms_at(turn_is_initialised() ? turn_applied_index() : 0, (int64) worker_now_ms());
}

int64
reports_lag_of(const KnownNode *node)
{
	return lag_ms_at(node->report.applied_index, node->said_at / 1000 - reports_round_trip_ms(node->report.node_id));
}

/* Computes a member's lag as of time_ms. */
static void
measure_lag(MemberState *member, int64 time_ms)
{
	uint64		chosen_index = chosen_at(time_ms);

	member->lag_entries = chosen_index > member->applied_index ? chosen_index - member->applied_index : 0;
	member->lag_ms = lag_ms_at(member->applied_index, time_ms);
}

static void
look_for_silence(MemberState *member)
{
	Listener   *listener = find_listener(member->node_id);

	if (member->link.state != LINK_UP || listener->unanswered < LONGEST_SILENCE)
		return;
	if (listener->silent_since == 0)
		listener->silent_since = GetCurrentTimestamp();
	member->link.state = LINK_DOWN;
	member->link.since = listener->silent_since;
	strlcpy(member->link.error, "it does not answer", sizeof(member->link.error));
}

void
reports_fill_member(MemberState *member)
{
	KnownNode	node;
	int64		now_ms = (int64) worker_now_ms();

	member->lag_ms = -1;
	if (member->node_id == worker.journal_identity.node_id)
	{
		member->applied_index = turn_is_initialised() ? turn_applied_index() : 0;
		if (turn_is_initialised())
			measure_lag(member, now_ms);
		return;
	}
	look_for_silence(member);
	if (!known_nodes_find(member->node_id, &node) || !node.report.has_applied_index)
		return;
	member->applied_index = node.report.applied_index;

	/* Measure as of the report if it is recent.  A silent node's lag keeps growing. */
	measure_lag(member, known_node_is_fresh(&node) ? node.said_at / 1000 : now_ms);
}

/* ---- joining ---- */

static bool
lacks_admission(void)
{
	return rows_to_keep_pending() || (turn_is_initialised() && turn_applied_index() < admission_index);
}

static bool
awaits_promotion(void)
{
	const MemberConfigItem *self = member_config_find(&worker.config, worker.journal_identity.node_id);

	return self != NULL && self->as_voter && !self->is_voter;
}

/* After a restart of the server only the log can tell that the node has not finished joining. */
void
reports_note_admission(uint64 config_index)
{
	admission_index = config_index;
	if (lacks_admission() || awaits_promotion())
		known_nodes_set_joining(true);
}

/*
 * Clears the joining flag once the node has caught up.  Its admission is not enough, since the
 * writes made during its initial sync come after that entry.
 */
void
reports_follow_join(const PaxosStatus *status)
{
	bool		is_close_behind;

	if (!known_nodes_self_is_joining() || !status->has_quorum || lacks_admission() || awaits_promotion())
		return;

	/*
	 * Under steady writes the node never has every entry, so a small lag suffices.  The lag is
	 * known only after the node has watched the log for a while.
	 */
	is_close_behind = chosen_at((int64) worker_now_ms() - JOINED_LAG_MS) >= admission_index &&
		reports_own_lag_ms() < JOINED_LAG_MS;
	if (is_close_behind || turn_applied_index() >= Max(status->chosen_slot, status->leader_chosen_slot))
		known_nodes_set_joining(false);
}
