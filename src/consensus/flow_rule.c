/*
 * flow_rule.c
 *	  See flow_rule.h.
 */
#include "consensus/flow_rule.h"

#include "ipc/flow/flow_queue.h"

#define SHORTEST_INTERVAL_MS 150	/* replicas gather entries for up to 100 ms, so less shows nothing */
#define CALM_REPORTS 8			/* after so many, a replica's speed is forgotten */
#define CORRECTION_S 1.0		/* the backlog is steered to its target in about this time */
#define LOWEST_TARGET_S 0.3		/* with less, it is not busy from one report to the next */
#define DRAINING_FACTOR 0.5
#define LOWEST_FACTOR 0.1
#define LONG_BACKLOG_S 2.0		/* beyond the target; from there on the factor falls again */
#define FADING_MS 1000.0
#define LONG_BATCH_MS 1000		/* shorter ones soon give samples of the usual kind */
#define ORDINARY_BYTES 4000		/* most commits are smaller */
#define GROWTH 1.25				/* of a speed that may be too low by now, for each report */

/* ---- the log ---- */

void
flow_log_add(FlowLog *log, uint64_t bytes, bool is_own)
{
	double		cost = (double) bytes + FLOW_ENTRY_COST;

	log->cost += cost;
	log->recent_cost += cost;
	log->recent_own_cost += is_own ? cost : 0;
}

void
flow_log_mark(FlowLog *log, uint64_t index, int64_t now_ms)
{
	double		kept = FADING_MS / (FADING_MS + (double) (now_ms - log->faded_ms));

	log->recent_cost *= kept;
	log->recent_own_cost *= kept;
	log->faded_ms = now_ms;
	if (log->mark_count > 0 && index <= log->marks[log->mark_count - 1].index)
		return;
	if (log->mark_count == FLOW_MARKS)
	{
		log->mark_count = 0;
		for (int i = 0; i < FLOW_MARKS; i += 2)
			log->marks[log->mark_count++] = log->marks[i];
	}
	log->marks[log->mark_count++] = (FlowMark) {index, log->cost};
}

static bool
is_marked(const FlowLog *log, uint64_t index)
{
	return log->mark_count > 0 && index >= log->marks[0].index;
}

/* The entries between two marks are taken to cost the same. */
static double
cost_at(const FlowLog *log, uint64_t index)
{
	const FlowMark *last = &log->marks[log->mark_count - 1];
	const FlowMark *mark = last;

	while (mark > log->marks && mark->index > index)
		mark--;
	if (mark == last || index <= mark->index)
		return mark->cost;
	return mark->cost + (mark[1].cost - mark->cost) * (double) (index - mark->index) /
		(double) (mark[1].index - mark->index);
}

/* ---- one replica ---- */

/* Of an even number, the higher one: a sample that includes a pause is much too low. */
static double
median_speed(const FlowReplica *replica)
{
	int			count = replica->sample_count < FLOW_SAMPLES ?
		(int) replica->sample_count : FLOW_SAMPLES;
	double		sorted[FLOW_SAMPLES] = {0};

	for (int i = 0; i < count; i++)
	{
		int			place = i;

		for (; place > 0 && sorted[place - 1] > replica->samples[i]; place--)
			sorted[place] = sorted[place - 1];
		sorted[place] = replica->samples[i];
	}
	return sorted[count / 2];
}

static void
forget_speed(FlowReplica *replica)
{
	replica->sample_count = 0;
	replica->speed = 0;
}

static void
take_sample(FlowReplica *replica, const FlowLog *log, const FlowReport *report)
{
	double		cost;

	if (replica->was_blocked || !is_marked(log, replica->last.applied_index))
		return;
	cost = cost_at(log, report->applied_index) - cost_at(log, replica->last.applied_index);
	replica->samples[replica->sample_count++ % FLOW_SAMPLES] =
		cost * 1000 / (double) (report->said_ms - replica->moved_ms);

	/* One sample is no evidence: the replica may have applied one entry and then got stuck. */
	if (replica->sample_count >= 2)
		replica->speed = median_speed(replica);
}

/* It had time to spare, so it is faster than was measured.  How much faster is found by trying. */
static void
note_calm(FlowReplica *replica, const FlowReport *report)
{
	replica->grace_ends_ms = report->said_ms + FLOW_NO_PROGRESS_MS;
	if (replica->speed == 0 || ++replica->calm_reports >= CALM_REPORTS)
		forget_speed(replica);
	replica->speed *= replica->calm_reports <= 2 ? GROWTH : 2;
}

/* Measures the average speed since the batch began, or last waited for a lock. */
static void
note_batch(BatchSpeed *batch, const FlowReport *report, bool is_same_batch)
{
	int64_t		elapsed_ms = report->said_ms - batch->since_ms;

	/* The speed outlasts its batch, or all waiting commits would pass between two long ones. */
	if (!is_same_batch)
	{
		batch->speed *= GROWTH;
		batch->follows_long_one = batch->speed != 0;
	}
	if (!is_same_batch || report->is_blocked || report->batch_work == 0)
	{
		batch->since_ms = report->said_ms;
		batch->first_work = report->batch_work;
	}
	else if (report->batch_work > batch->most_work && (elapsed_ms >= LONG_BATCH_MS || batch->speed != 0))
	{
		uint64_t	work = report->batch_work - batch->first_work;

		batch->speed = (double) work * 1000 / (double) elapsed_ms;
		batch->is_from_one_entry = !batch->follows_long_one && work <= report->entry_bytes;
		batch->entry_bytes = report->entry_bytes;
		batch->measured_ms = report->said_ms;
	}
	if (!is_same_batch || report->batch_work > batch->most_work)
		batch->most_work = report->batch_work;
	if (report->said_ms - batch->measured_ms >= FLOW_NO_PROGRESS_MS)
		batch->speed = 0;
}

static double
estimate_backlog(const FlowReplica *replica, const FlowLog *log, double speed, uint64_t work_done)
{
	double		seconds;

	if (speed == 0)
		return -1;
	seconds = (log->cost - cost_at(log, replica->last.applied_index) - (double) work_done) / speed;

	/* What is still on its way to a distant replica, or whose report is, is no backlog. */
	seconds -= (double) replica->last.round_trip_ms / 1000;
	return seconds > 0 ? seconds : 0;
}

void
flow_replica_note(FlowReplica *replica, const FlowLog *log, const FlowReport *report)
{
	int64_t		interval_ms = report->said_ms - replica->last.said_ms;
	bool		is_behind = report->lag_ms >= interval_ms;
	bool		has_moved = report->applied_index > replica->last.applied_index;

	if (!replica->is_known || interval_ms < 0)
	{
		*replica = (FlowReplica) {.is_known = true, .last = *report, .moved_ms = report->said_ms,
		.backlog_s = -1};
		note_batch(&replica->batch, report, false);
		return;
	}
	if (interval_ms < SHORTEST_INTERVAL_MS)
		return;

	note_batch(&replica->batch, report, is_behind && !has_moved);
	replica->was_blocked |= report->is_blocked;
	if (!is_behind)
		note_calm(replica, report);
	else if (report->said_ms - replica->moved_ms >= FLOW_NO_PROGRESS_MS)
		forget_speed(replica);
	else if (has_moved)
		take_sample(replica, log, report);

	if (is_behind)
		replica->calm_reports = 0;
	if (has_moved || !is_behind)
	{
		replica->moved_ms = report->said_ms;
		replica->was_blocked = report->is_blocked;
	}
	replica->last = *report;
	replica->backlog_s = replica->speed == 0 && !is_behind ? 0 :
		estimate_backlog(replica, log, replica->speed, 0);
}

/* ---- the limit ---- */

/* In multi-primary mode the writers divide the rate as they have lately divided the log. */
static double
own_share(const FlowLog *log, int replica_count)
{
	double		least_share = 1.0 / (replica_count + 1);
	double		share = log->recent_cost >= 1 ? log->recent_own_cost / log->recent_cost : 1;

	return share > least_share ? share : least_share;
}

/* The share of its own speed that a replica allows when its backlog is so much over the target. */
static double
speed_factor(double excess_s)
{
	double		factor = 1 - excess_s / CORRECTION_S;

	if (excess_s <= LONG_BACKLOG_S)
		return factor > DRAINING_FACTOR ? factor : DRAINING_FACTOR;

	/* A failover would take that long, so draining matters more than throughput. */
	factor = DRAINING_FACTOR * LONG_BACKLOG_S / excess_s;
	return factor > LOWEST_FACTOR ? factor : LOWEST_FACTOR;
}

static FlowLimit
limit_of(const FlowReplica *replica, const FlowLog *log, double target_s)
{
	const BatchSpeed *batch = &replica->batch;
	double		backlog_s;

	if (replica->speed != 0)
		return (FlowLimit) {replica->speed * speed_factor(replica->backlog_s - target_s), 0};

	/* A limit on commits of that size would stop ordinary work, and one entry is no evidence for it. */
	if (batch->is_from_one_entry && batch->entry_bytes < ORDINARY_BYTES)
		return (FlowLimit) {0};
	backlog_s = estimate_backlog(replica, log, batch->speed, batch->most_work);
	return (FlowLimit) {batch->speed * speed_factor(backlog_s - target_s), batch->entry_bytes / 2};
}

FlowLimit
flow_rule_limit(const FlowLog *log, const FlowReplica *const *replicas, int count, int max_lag_ms,
				int *limiting)
{
	double		half_s = max_lag_ms / 2000.0;
	double		target_s = half_s > LOWEST_TARGET_S ? half_s : LOWEST_TARGET_S;
	FlowLimit	best = {0};

	if (max_lag_ms == 0)
		return best;
	for (int i = 0; i < count; i++)
	{
		FlowLimit	allowed = limit_of(replicas[i], log, target_s);

		/* One that kept up a moment ago lifts the limit.  One that returns far behind does not. */
		if (allowed.rate == 0 && replicas[i]->last.said_ms < replicas[i]->grace_ends_ms)
			return (FlowLimit) {0};
		if (allowed.rate > best.rate)
		{
			best = allowed;
			*limiting = i;
		}
	}
	best.rate *= own_share(log, count);
	return best;
}

bool
flow_rule_streams_lag(const FlowReplica *const *replicas, int count, int max_lag_ms,
					  uint64_t last_streamed_index)
{
	for (int i = 0; i < count; i++)
	{
		const FlowReport *report = &replicas[i]->last;

		if (report->applied_index >= last_streamed_index || report->lag_ms <= max_lag_ms / 2)
			return false;
	}
	return count > 0 && max_lag_ms != 0;
}

uint64_t
flow_rule_best_index(const FlowReplica *const *replicas, int count, int max_lag_ms, int *position)
{
	uint64_t	best = 0;

	for (int i = 0; i < count; i++)
	{
		const FlowReport *report = &replicas[i]->last;
		uint64_t	index = report->applied_index;

		if (report->streamed_index != 0 && report->streamed_index < index)
			index = report->streamed_index;
		if (index > best)
		{
			best = index;
			*position = i;
		}
	}
	return count > 0 && max_lag_ms != 0 ? best : UINT64_MAX;
}
