/*
 * stream_wait.c
 *	  Decides how long the final entry of a large transaction waits.  See stream_wait.h.
 *
 * A single primary waits for the first replica that could take over.  In multi-primary mode a backlog
 * would stop a node's own writers, so there the transaction also waits for the slowest node that
 * streams it.  A node that makes no progress is given up on: the commit is as safe as any other, and
 * an error would turn a slow replica into an outage.
 *
 * Locks: only the transaction's own.  A transaction that has a replica's slot may be waiting for one
 * of these; its worker then aborts (replica/apply/streaming/streaming_worker.c).
 */
#include "postgres.h"

#include "base/node/config.h"
#include "base/util/wait.h"
#include "ipc/proposals/abort_marks.h"
#include "ipc/status/known_nodes.h"
#include "log/entries/chunk.h"
#include "transaction/capture/capture.h"
#include "transaction/commit/chunk_sender.h"
#include "transaction/commit/stream_wait.h"
#include "transaction/sessions/writer.h"

#define FEW_CHUNKS 16			/* too little work to wait for a report, unless it took long here */

/* What a replica may have left at the final entry.  Chunks differ in cost, so both are limited. */
#define LEFT_US INT64CONST(400000)
#define LEFT_CHUNKS 64

#define SILENT_MS 10000			/* a node with an older report is taken to be down */
#define NO_PROGRESS_MS 3000		/* of a node that a failover does not depend on */
#define LONGEST_CHUNK_MS 300000 /* of a worker that waits for no lock */
#define SHOWN_AFTER_MS 1500		/* a wait without progress then counts as flow control */
#define SHORTEST_POLL_MS 5
#define LONGEST_POLL_MS 100

/* How far a node has got with this transaction. */
typedef enum Stage
{
	STAGE_NONE,					/* it does not stream the transaction */
	STAGE_BEHIND,				/* its apply has not reached the chunks */
	STAGE_QUEUED,
	STAGE_BLOCKED,
	STAGE_WORKING,
	STAGE_DONE
} Stage;

typedef struct Progress
{
	uint32		node_id;
	Stage		stage;
	uint64		mark;			/* changes as long as the node gets on */
	int64		moved_us;		/* when it last did */
} Progress;

typedef struct StreamWait
{
	const WriteSetHeader *chunks;
	bool		needs_all;		/* no chunk may be left */
	bool		is_stalled;		/* as of the last look */
	NodeStatus	status;
	KnownNode	node;
	Progress	progress[QUORUM_MAX_MEMBERS];	/* in the order of status.members */
} StreamWait;

static Stage
stage_of_stream(const StreamWait *wait, const ReportedStream *stream)
{
	int64		left = (int64) wait->chunks->piece_count - stream->chunks;

	if (stream->state == STREAM_QUEUED)
		return STAGE_QUEUED;
	if (left <= 0)
		return STAGE_DONE;
	if (stream->state == STREAM_BLOCKED)
		return STAGE_BLOCKED;
	if (!wait->needs_all && stream->chunks > 0 && left <= LEFT_CHUNKS && left * stream->chunk_us <= LEFT_US)
		return STAGE_DONE;
	return STAGE_WORKING;
}

/* Without a worker, the applied index is the sign of life.  Our own keepalives advance it. */
static Stage
stage_of(const StreamWait *wait, const NodeReport *report, uint64 *mark)
{
	uint64		last_index = wait->chunks->newest_pieces[0];

	*mark = report->applied_index;
	for (int i = 0; i < report->stream_count; i++)
	{
		Stage		stage;

		if (report->streams[i].group != wait->chunks->piece_group)
			continue;
		stage = stage_of_stream(wait, &report->streams[i]);

		/* Until a node has seen COMMIT begin, its worker may drop all its work, or may have done so already. */
		if (stage == STAGE_DONE && chunks_began_early() && report->applied_index < last_index)
			return STAGE_BEHIND;
		if (stage != STAGE_QUEUED)
			*mark = report->streams[i].chunks;
		return stage;
	}

	if (report->applied_index < last_index)
		return STAGE_BEHIND;
	if (wait->chunks->piece_count <= CHUNKS_IN_FLIGHT)
		return STAGE_DONE;		/* so few get no worker */
	return report->stream_count == REPORT_MAX_STREAMS ? STAGE_QUEUED : STAGE_NONE;
}

/* Reads the member's report into wait->node. */
static void
follow(StreamWait *wait, const MemberState *member, Progress *progress)
{
	const NodeReport *report = &wait->node.report;
	uint64		mark = 0;

	if (member->is_witness || !known_nodes_find(member->node_id, &wait->node) ||
		ms_since(wait->node.said_at) > SILENT_MS || !report->has_applied_index || !report_says_applying(report))
		progress->stage = STAGE_NONE;
	else
		progress->stage = stage_of(wait, report, &mark);
	if (progress->node_id != member->node_id || progress->mark != mark)
		*progress = (Progress) {member->node_id, progress->stage, mark, monotonic_us()};
}

/* For how long a possible successor may make no progress. */
static int
max_wait_ms(Stage stage)
{
	if (stage == STAGE_WORKING)
		return LONGEST_CHUNK_MS;
	if (stage == STAGE_QUEUED)
		return FLOW_LONGEST_WAIT_MS;

	/* Only the final entry entitles a blocked worker to have its blockers aborted. */
	return flow_control_longest_wait_ms();
}

static bool
must_wait(StreamWait *wait)
{
	bool		waits_for_all = !writer_is_single_primary() || quorum_max_apply_lag_ms == 0;
	bool		awaits_slowest = false;
	bool		awaits_successor = false;
	bool		awaits_backlog = false;
	bool		has_current = false;
	bool		has_done = false;
	bool		is_moving = false;

	shmem_get_status(&wait->status);
	for (int i = 0; i < wait->status.member_count; i++)
	{
		const MemberState *member = &wait->status.members[i];
		Progress   *progress = &wait->progress[i];
		bool		is_current = member->lag_ms >= 0 && member->lag_ms <= quorum_max_apply_lag_ms;
		int64		idle_ms;

		if (member->node_id == QuorumShmem->identity.node_id)
			continue;
		follow(wait, member, progress);
		idle_ms = ms_since(progress->moved_us);
		if (waits_for_all && idle_ms < NO_PROGRESS_MS)
			awaits_slowest |= progress->stage == STAGE_WORKING || progress->stage == STAGE_BLOCKED ||
				(progress->stage == STAGE_BEHIND && is_current);
		if (!member->is_voter || member->is_witness || quorum_max_apply_lag_ms == 0)
			continue;
		has_current |= is_current;
		if (progress->stage == STAGE_NONE || wait->node.report.has_quarantine)
			continue;

		/* A replica that lags would not take over, even if its worker has finished. */
		has_done |= progress->stage == STAGE_DONE && is_current;
		if (progress->stage == STAGE_DONE || idle_ms >= max_wait_ms(progress->stage))
			continue;
		if (progress->stage == STAGE_BEHIND && !is_current)
			awaits_backlog = true;
		else
			awaits_successor = true;
		is_moving |= progress->stage != STAGE_QUEUED && idle_ms < SHOWN_AFTER_MS;
	}
	awaits_successor = !has_done && (awaits_successor || (awaits_backlog && !has_current));
	wait->is_stalled = awaits_successor && !is_moving;
	return awaits_successor || awaits_slowest;
}

/* Returns whether flow control has delayed the commit. */
static bool
wait_for_replicas(StreamWait *wait, int64 began_us, bool is_throttled)
{
	bool		was_delayed = false;

	/* A transaction that blocks apply, or has lost the quorum, must go on to find that out. */
	while (must_wait(wait) && !abort_mark_get_own(NULL) && pg_atomic_read_u32(&QuorumShmem->may_write) != 0)
	{
		int64		waited_ms = ms_since(began_us);
		bool		is_shown = is_throttled || (wait->is_stalled && waited_ms >= SHOWN_AFTER_MS);

		chunks_keep_alive();
		if (is_shown)
			flow_control_show_stream_wait();
		was_delayed |= is_shown || wait->needs_all;

		/* Polling adds at most a tenth to a long wait. */
		known_nodes_ask_for_reports();
		wait_a_moment(Min(SHORTEST_POLL_MS + waited_ms / 10, LONGEST_POLL_MS), WAIT_FLOW_CONTROL);
		chunks_check_client();
	}
	return was_delayed;
}

void
stream_wait(const WriteSetHeader *chunks, FlowPass *pass, int64 began_us)
{
	bool		has_worker = chunks->piece_count > CHUNKS_IN_FLIGHT;
	bool		is_throttled = !capture_changes_schema() && flow_control_streams_wait();

	/* A worker may have to wait for the locks of a TRUNCATE, which its speed so far does not show. */
	bool		needs_all = is_throttled ||
		(has_worker && capture_truncates() && !capture_changes_schema() && writer_is_single_primary());
	int64		sent_us = monotonic_us();
	StreamWait *wait;

	if (!needs_all && !(has_worker && (chunks->piece_count > FEW_CHUNKS || chunks_are_long_work())))
		return;
	wait = palloc0(sizeof(StreamWait));
	wait->chunks = chunks;
	wait->needs_all = needs_all;
	if (wait_for_replicas(wait, sent_us, is_throttled))
		flow_control_count_wait(pass, sent_us);
	if (is_throttled)
		flow_control_note_stream(began_us);
	pfree(wait);
}
