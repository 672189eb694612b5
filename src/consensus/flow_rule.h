/*
 * flow_rule.h
 *	  Flow control: how fast may this node write, so that another one could soon take over?
 *
 * A replica is *behind* if it has been busy since its previous report.  Only then does its progress
 * show its *speed*.  Its *backlog* is the time that it needs at that speed to apply what is
 * committed.  It allows the writer its own speed, more while the backlog is under half of
 * quorum.max_apply_lag, and less, down to a tenth, while it is over.  The replica that allows most
 * sets the limit, so one slow replica slows nobody.
 *
 * A replica that needs seconds for one batch shows no speed in this way, so it also reports its work
 * within the batch.  That only tells what entries like the current one cost, so much smaller commits
 * are exempt from the resulting limit: one costly statement must not stop all others.
 *
 * A replica that does not move at all sets no rate.  It waits for a lock, runs long DDL or retries
 * an entry, and slower writes would not help it.
 *
 * Amounts of log are costs, as in ipc/flow/flow_queue.h.
 *
 * Pure: no PostgreSQL, no clock, no globals.  Process: consensus worker, tests.
 */
#ifndef QUORUM_FLOW_RULE_H
#define QUORUM_FLOW_RULE_H

#include <stdbool.h>
#include <stdint.h>

#define FLOW_MARKS 1024
#define FLOW_SAMPLES 5
#define FLOW_NO_PROGRESS_MS 3000

typedef struct FlowMark
{
	uint64_t	index;
	double		cost;			/* of the log up to there, from an arbitrary origin */
} FlowMark;

/* What the log has cost.  All zero at the beginning. */
typedef struct FlowLog
{
	double		cost;
	double		recent_cost;	/* these two fade with time */
	double		recent_own_cost;
	int64_t		faded_ms;
	int			mark_count;
	FlowMark	marks[FLOW_MARKS];	/* the oldest first; old ones lie farther apart */
} FlowLog;

/* For each chosen entry.  is_own: this node has proposed it. */
extern void flow_log_add(FlowLog *log, uint64_t bytes, bool is_own);

/* Several times a second: all entries up to this index have been added. */
extern void flow_log_mark(FlowLog *log, uint64_t index, int64_t now_ms);

typedef struct FlowReport
{
	int64_t		said_ms;		/* by the replica's clock */
	uint64_t	applied_index;
	uint64_t	streamed_index; /* open transactions are applied up to this chunk; 0: there are none */
	int64_t		lag_ms;			/* age of the oldest entry that it lacks, less the round trip */
	int64_t		round_trip_ms;
	bool		is_blocked;		/* apply waits for a lock or runs DDL: no measure of its speed */
	uint64_t	batch_work;		/* these two: BatchProgress in ipc/flow/flow_control.h */
	uint64_t	entry_bytes;
} FlowReport;

/* What a replica's work within long batches shows. */
typedef struct BatchSpeed
{
	int64_t		since_ms;		/* the first report from the current batch */
	uint64_t	first_work;		/* in that report */
	uint64_t	most_work;		/* a retry is no progress until it gets further */
	int64_t		measured_ms;
	double		speed;			/* cost per second; 0: not known */
	uint64_t	entry_bytes;	/* when it was measured */
	bool		follows_long_one;	/* the speed was known when the current batch began */
	bool		is_from_one_entry;	/* only one entry has shown that speed */
} BatchSpeed;

/* All zero at the beginning, and after the replica has failed or restarted. */
typedef struct FlowReplica
{
	bool		is_known;
	FlowReport	last;
	int64_t		moved_ms;		/* its last report that showed progress, or was not behind */
	bool		was_blocked;	/* since then */
	int64_t		grace_ends_ms;	/* until then it is taken to keep up, while its speed is unknown */
	int			calm_reports;	/* in a row that were not behind */
	uint64_t	sample_count;
	double		samples[FLOW_SAMPLES];	/* a ring */
	double		speed;			/* cost per second; 0: not known */
	double		backlog_s;		/* negative: not known */
	BatchSpeed	batch;
} FlowReplica;

/* The latest report, whether it is new or not. */
extern void flow_replica_note(FlowReplica *replica, const FlowLog *log, const FlowReport *report);

typedef struct FlowLimit
{
	double		rate;			/* cost per second; 0: no limit */
	uint64_t	least_bytes;	/* a commit with fewer bytes of changes is exempt */
} FlowLimit;

/*
 * How fast this node may write.  "replicas" are those that could take over, and *limiting is set to
 * the position of the one that sets the limit.
 */
extern FlowLimit flow_rule_limit(const FlowLog *log, const FlowReplica *const *replicas, int count,
								 int max_lag_ms, int *limiting);

/*
 * Do all replicas lag because of the streamed transaction that committed at that index?  A series of
 * them shows too little progress for a rate, and would pile up without bound.
 */
extern bool flow_rule_streams_lag(const FlowReplica *const *replicas, int count, int max_lag_ms,
								  uint64_t last_streamed_index);

/*
 * How far the best replica has applied the log, including the chunks of open transactions.
 * UINT64_MAX: there is no replica to wait for.  *position is set to that replica's.
 */
extern uint64_t flow_rule_best_index(const FlowReplica *const *replicas, int count, int max_lag_ms,
									 int *position);

#endif							/* QUORUM_FLOW_RULE_H */
