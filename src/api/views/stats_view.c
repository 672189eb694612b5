/*
 * stats_view.c
 *	  quorum.stats and quorum.peers: totals since quorum.reset_stats() or the server's start.
 *
 * Runs in client backends.  The counters are never reset; their values at the last reset are
 * subtracted for display.  Locks: QuorumShmem->lock and those of known_nodes.h, briefly.
 */
#include "postgres.h"

#include "fmgr.h"
#include "funcapi.h"
#include "utils/timestamp.h"
#include "utils/tuplestore.h"

#include "api/views/stats_view.h"
#include "api/views/view_row.h"
#include "base/node/shmem.h"
#include "ipc/reads/read_round.h"
#include "ipc/status/known_nodes.h"
#include "transaction/remote/node_check.h"

PG_FUNCTION_INFO_V1(quorum_node_counters_1_5);
PG_FUNCTION_INFO_V1(quorum_node_peers);
PG_FUNCTION_INFO_V1(quorum_reset_stats);

#define STATUS_COUNTERS 4		/* see list_status_counters() */

/* The state at the last quorum.reset_stats().  Written under QuorumShmem->lock. */
typedef struct StatsAtReset
{
	uint64		counters[QUORUM_COUNTERS];
	uint64		status[STATUS_COUNTERS];
	uint64		linearizable_reads;
	TimestampTz time;			/* of the reset, or of the server's start */
} StatsAtReset;

static StatsAtReset *at_reset = NULL;

static void
initialize_shared(void)
{
	*at_reset = (StatsAtReset) {.time = GetCurrentTimestamp()};
}

const SharedArea stats_view_area = {
	.name = "pg_quorum statistics reset",
	.pointer = &at_reset,
	.size = sizeof(StatsAtReset),
	.initialize = initialize_shared
};

static uint64
counted(pg_atomic_uint64 *counter)
{
	size_t		place = counter - (pg_atomic_uint64 *) &QuorumShmem->counters;

	return pg_atomic_read_u64(counter) - at_reset->counters[place];
}

/* The counters of the consensus worker, which start from zero when it restarts. */
static void
list_status_counters(const NodeStatus *status, uint64 *numbers)
{
	numbers[0] = status->elections_started;
	numbers[1] = status->ballots_won;
	numbers[2] = status->frames_sent;
	numbers[3] = status->frames_received;
}

static void
put_milliseconds(RowBuilder *row, uint64 microseconds)
{
	put(row, Float8GetDatum((double) microseconds / 1000.0));
}

static void
put_counters(RowBuilder *row)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	QuorumCounters *counters = &QuorumShmem->counters;
	uint64		committed = counted(&counters->transactions_committed);
	uint64		reads_at_reset = at_reset->linearizable_reads;
	uint64		of_worker[STATUS_COUNTERS];

	shmem_get_status(status);
	list_status_counters(status, of_worker);
	for (int i = 0; i < STATUS_COUNTERS; i++)
		if (of_worker[i] >= at_reset->status[i])
			of_worker[i] -= at_reset->status[i];

	put_uint64(row, committed);
	put_uint64(row, counted(&counters->transactions_rejected));
	put_uint64(row, counted(&counters->transactions_refused));
	put_uint64(row, counted(&counters->transactions_abandoned));
	put_interval(row, committed > 0 ? (int64) (counted(&counters->commit_wait_us) / committed) : -1);
	put_uint64(row, counted(&counters->payload_bytes_proposed));
	put_uint64(row, counted(&counters->entries_applied));
	put_uint64(row, counted(&counters->rows_applied));
	put_uint64(row, counted(&counters->apply_transactions));
	put_uint64(row, counted(&counters->blockers_aborted));
	put_uint64(row, read_round_total_reads() - reads_at_reset);
	put_uint64(row, counted(&counters->read_rounds));
	put_uint64(row, of_worker[0]);
	put_uint64(row, of_worker[1]);
	put_uint64(row, status->journal_bytes);
	put_uint64(row, counted(&counters->journal_syncs));
	put_uint64(row, of_worker[2]);
	put_uint64(row, of_worker[3]);
	put_uint64(row, pg_atomic_read_u64(&QuorumShmem->first_held_index));
	put_uint64(row, pg_atomic_read_u64(&QuorumShmem->log_state_index));
}

static void
put_wait_times(RowBuilder *row)
{
	QuorumCounters *counters = &QuorumShmem->counters;
	uint64		turn_wait_us = counted(&counters->turn_wait_us);	/* read before the total that includes it */
	uint64		commit_wait_us = counted(&counters->commit_wait_us);

	put_milliseconds(row, counted(&counters->queue_wait_us));
	put_milliseconds(row, commit_wait_us > turn_wait_us ? commit_wait_us - turn_wait_us : 0);
	put_milliseconds(row, turn_wait_us);
	put_milliseconds(row, counted(&counters->journal_sync_us));
}

Datum
quorum_node_counters_1_5(PG_FUNCTION_ARGS)
{
	RowBuilder	row = {0};

	require_shared_state();
	put_counters(&row);
	put_wait_times(&row);
	put_time(&row, at_reset->time);
	put_uint64(&row, counted(&QuorumShmem->counters.transactions_throttled));
	put_milliseconds(&row, counted(&QuorumShmem->counters.throttle_wait_us));
	put_uint64(&row, counted(&QuorumShmem->counters.reads_waited));
	return row_datum(fcinfo, &row);
}

/* ---- quorum.peers ---- */

/* A restarted server counts from zero again. */
static uint64
since(uint64 number, uint64 base)
{
	return number >= base ? number - base : number;
}

Datum
quorum_node_peers(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	NodeStatus *status = palloc(sizeof(NodeStatus));
	KnownNode  *node = palloc(sizeof(KnownNode));

	require_shared_state();
	InitMaterializedSRF(fcinfo, 0);
	shmem_get_status(status);
	for (int i = 0; i < status->member_count; i++)
	{
		RowBuilder	row = {0};

		if (!known_nodes_find(status->members[i].node_id, node))
			continue;
		put_text(&row, status->members[i].node_name);
		put_uint64(&row, node->round_trips);
		put_milliseconds(&row, node->round_trips_us);
		put_uint64(&row, since(node->report.journal_syncs, node->journal_syncs_at_reset));
		put_milliseconds(&row, since(node->report.journal_syncs_us, node->journal_syncs_us_at_reset));
		put_time(&row, at_reset->time);
		tuplestore_putvalues(result->setResult, result->setDesc, row.values, row.nulls);
	}
	return (Datum) 0;
}

/* ---- reset ---- */

Datum
quorum_reset_stats(PG_FUNCTION_ARGS)
{
	pg_atomic_uint64 *counters;

	require_shared_state();
	counters = (pg_atomic_uint64 *) &QuorumShmem->counters;
	LWLockAcquire(QuorumShmem->lock, LW_EXCLUSIVE);
	for (size_t i = 0; i < QUORUM_COUNTERS; i++)
		at_reset->counters[i] = pg_atomic_read_u64(&counters[i]);
	list_status_counters(&QuorumShmem->status, at_reset->status);
	at_reset->linearizable_reads = read_round_total_reads();
	at_reset->time = GetCurrentTimestamp();
	LWLockRelease(QuorumShmem->lock);
	known_nodes_reset_stats();
	PG_RETURN_VOID();
}
