/*
 * statistics.sql
 *	  Cumulative counters and timings of this node, and its recent certification conflicts.
 */

/* ---- counters ---- */

CREATE FUNCTION quorum.node_counters_1_5(
	OUT transactions_committed bigint, OUT transactions_rejected bigint,
	OUT transactions_refused bigint, OUT transactions_abandoned bigint,
	OUT average_commit_wait interval, OUT bytes_proposed bigint, OUT entries_applied bigint,
	OUT rows_applied bigint, OUT apply_transactions bigint, OUT blockers_aborted bigint,
	OUT linearizable_reads bigint, OUT read_rounds bigint, OUT elections_started bigint,
	OUT ballots_won bigint, OUT journal_bytes bigint, OUT journal_syncs bigint,
	OUT frames_sent bigint, OUT frames_received bigint, OUT first_held_index bigint,
	OUT log_state_index bigint, OUT queue_wait_time float8, OUT quorum_wait_time float8,
	OUT turn_wait_time float8, OUT journal_sync_time float8, OUT stats_reset timestamptz,
	OUT transactions_throttled bigint, OUT throttle_wait_time float8,
	OUT reads_waited bigint)
	AS 'MODULE_PATHNAME', 'quorum_node_counters_1_5' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.node_counters_1_5() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.node_counters_1_5() TO PUBLIC;
COMMENT ON FUNCTION quorum.node_counters_1_5() IS 'internal: beneath the view quorum.stats';

CREATE VIEW quorum.stats AS
	SELECT transactions_committed, transactions_rejected, transactions_refused,
		   transactions_abandoned, average_commit_wait, bytes_proposed, entries_applied,
		   rows_applied, apply_transactions, blockers_aborted, linearizable_reads, read_rounds,
		   elections_started, ballots_won, journal_bytes, journal_syncs, frames_sent,
		   frames_received, first_held_index, log_state_index, queue_wait_time, quorum_wait_time,
		   turn_wait_time, journal_sync_time, stats_reset, transactions_throttled,
		   throttle_wait_time, reads_waited
	FROM quorum.node_counters_1_5();
REVOKE ALL ON quorum.stats FROM PUBLIC;
GRANT SELECT ON quorum.stats TO PUBLIC;
COMMENT ON VIEW quorum.stats IS
	'this node''s counters since stats_reset, in one row; times are totals in milliseconds';
COMMENT ON COLUMN quorum.stats.transactions_committed IS
	'this node''s transactions that the quorum accepted and that committed here';
COMMENT ON COLUMN quorum.stats.transactions_rejected IS
	'transactions that lost a conflict (SQLSTATE 40001)';
COMMENT ON COLUMN quorum.stats.transactions_refused IS
	'transactions that were refused, and did not commit (SQLSTATE 25006)';
COMMENT ON COLUMN quorum.stats.transactions_abandoned IS
	'transactions whose client got an unknown outcome (SQLSTATE 08007)';
COMMENT ON COLUMN quorum.stats.average_commit_wait IS
	'mean time from the start of COMMIT until the quorum accepted it; NULL if nothing has '
	'committed';
COMMENT ON COLUMN quorum.stats.bytes_proposed IS
	'total size of the entries that this node has proposed';
COMMENT ON COLUMN quorum.stats.entries_applied IS
	'log entries that the apply worker has applied: those of other nodes, and abandoned ones';
COMMENT ON COLUMN quorum.stats.rows_applied IS 'rows that the apply worker changed';
COMMENT ON COLUMN quorum.stats.apply_transactions IS 'local transactions of the apply worker';
COMMENT ON COLUMN quorum.stats.blockers_aborted IS
	'local transactions that were aborted because their locks blocked apply';
COMMENT ON COLUMN quorum.stats.linearizable_reads IS
	'statements, or transactions with one snapshot, that made a linearizable read';
COMMENT ON COLUMN quorum.stats.read_rounds IS
	'round trips to a majority for linearizable reads; concurrent reads share one, and a node '
	'with a lease needs none';
COMMENT ON COLUMN quorum.stats.elections_started IS 'leader elections that this node has started';
COMMENT ON COLUMN quorum.stats.ballots_won IS 'how often this node has become the leader';
COMMENT ON COLUMN quorum.stats.journal_bytes IS 'size of this node''s journal';
COMMENT ON COLUMN quorum.stats.journal_syncs IS 'how often the journal was synced to disk';
COMMENT ON COLUMN quorum.stats.frames_sent IS 'consensus messages sent';
COMMENT ON COLUMN quorum.stats.frames_received IS 'consensus messages received';
COMMENT ON COLUMN quorum.stats.first_held_index IS
	'the first log index that this node retains after compaction; 0 if it is not known yet';
COMMENT ON COLUMN quorum.stats.log_state_index IS
	'index of the log snapshot, after which a restart needs the log; 0 if it needs the whole log';
COMMENT ON COLUMN quorum.stats.queue_wait_time IS
	'time that committed transactions have waited for a queue slot '
	'(quorum.max_pending_transactions)';
COMMENT ON COLUMN quorum.stats.quorum_wait_time IS
	'time that committed transactions have waited for the quorum';
COMMENT ON COLUMN quorum.stats.turn_wait_time IS
	'time that committed transactions have waited for earlier entries in the commit order';
COMMENT ON COLUMN quorum.stats.journal_sync_time IS 'time spent syncing the journal to disk';
COMMENT ON COLUMN quorum.stats.stats_reset IS
	'when quorum.reset_stats() was called, or the server was started';
COMMENT ON COLUMN quorum.stats.transactions_throttled IS
	'transactions whose COMMIT flow control has delayed (quorum.max_apply_lag)';
COMMENT ON COLUMN quorum.stats.throttle_wait_time IS
	'time by which flow control has delayed commits';
COMMENT ON COLUMN quorum.stats.reads_waited IS
	'linearizable reads that had to wait for a message from another node';

/* Splits the commit latency into network and disk time, for each other node. */
CREATE FUNCTION quorum.node_peers(
	OUT node_name text, OUT round_trips bigint, OUT round_trip_time float8,
	OUT journal_syncs bigint, OUT journal_sync_time float8, OUT stats_reset timestamptz)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_node_peers' LANGUAGE C VOLATILE ROWS 4;
COMMENT ON FUNCTION quorum.node_peers() IS 'internal: beneath the view quorum.peers';

CREATE VIEW quorum.peers AS
	SELECT node_name, round_trips, round_trip_time, journal_syncs, journal_sync_time, stats_reset
	FROM quorum.node_peers();
GRANT SELECT ON quorum.peers TO PUBLIC;
COMMENT ON VIEW quorum.peers IS
	'network and disk latency of each other node, for which a COMMIT on this node waits; times '
	'are totals in milliseconds';
COMMENT ON COLUMN quorum.peers.node_name IS 'name of the other node';
COMMENT ON COLUMN quorum.peers.round_trips IS 'messages that the node answered without a disk sync';
COMMENT ON COLUMN quorum.peers.round_trip_time IS 'total time of those round trips';
COMMENT ON COLUMN quorum.peers.journal_syncs IS 'how often that node''s journal was synced to disk';
COMMENT ON COLUMN quorum.peers.journal_sync_time IS 'total time of those syncs';
COMMENT ON COLUMN quorum.peers.stats_reset IS
	'when quorum.reset_stats() was called here, or the server was started';

CREATE FUNCTION quorum.reset_stats() RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_reset_stats' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.reset_stats() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.reset_stats() TO quorum_admin;
COMMENT ON FUNCTION quorum.reset_stats() IS
	'resets the counters in quorum.stats and quorum.peers on this node';

/* ---- conflicts ---- */

CREATE FUNCTION quorum.last_conflicts(
	OUT occurred_at timestamptz, OUT schema_name text, OUT table_name text, OUT key text,
	OUT log_index bigint, OUT winner_node text, OUT winner_index bigint)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_last_conflicts' LANGUAGE C VOLATILE ROWS 64;
REVOKE ALL ON FUNCTION quorum.last_conflicts() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.last_conflicts() TO quorum_admin, pg_monitor;
COMMENT ON FUNCTION quorum.last_conflicts() IS 'internal: beneath the view quorum.conflicts';

CREATE VIEW quorum.conflicts AS
	SELECT occurred_at, schema_name, table_name, key, log_index, winner_node, winner_index
	FROM quorum.last_conflicts();
REVOKE ALL ON quorum.conflicts FROM PUBLIC;
GRANT SELECT ON quorum.conflicts TO quorum_admin, pg_monitor;
COMMENT ON VIEW quorum.conflicts IS
	'this node''s last 64 transactions that lost a conflict (SQLSTATE 40001), oldest first';
COMMENT ON COLUMN quorum.conflicts.occurred_at IS 'time of the conflict';
COMMENT ON COLUMN quorum.conflicts.schema_name IS 'schema of the table';
COMMENT ON COLUMN quorum.conflicts.table_name IS 'the table that both transactions used';
COMMENT ON COLUMN quorum.conflicts.key IS
	'the key that both transactions used; NULL for the whole table, or if the transaction''s user '
	'may not read the key';
COMMENT ON COLUMN quorum.conflicts.log_index IS
	'log index of the transaction that lost; NULL if it was aborted for blocking apply before it '
	'was proposed';
COMMENT ON COLUMN quorum.conflicts.winner_node IS 'node of the transaction that won';
COMMENT ON COLUMN quorum.conflicts.winner_index IS 'log index of the transaction that won';
