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
	'counters of this node since stats_reset, one row; times are sums in milliseconds';
COMMENT ON COLUMN quorum.stats.transactions_committed IS
	'transactions of this node that the quorum agreed on and that committed here';
COMMENT ON COLUMN quorum.stats.transactions_rejected IS
	'those that lost against another one (SQLSTATE 40001)';
COMMENT ON COLUMN quorum.stats.transactions_refused IS
	'those that were turned away, surely not committed (SQLSTATE 25006)';
COMMENT ON COLUMN quorum.stats.transactions_abandoned IS
	'those whose client was not told the outcome (SQLSTATE 08007)';
COMMENT ON COLUMN quorum.stats.average_commit_wait IS
	'time from the start of COMMIT to the quorum''s agreement, mean over the committed ones; NULL '
	'if there are none';
COMMENT ON COLUMN quorum.stats.bytes_proposed IS 'size of all that this node proposed';
COMMENT ON COLUMN quorum.stats.entries_applied IS
	'log entries that the apply worker performed: those of other nodes, and abandoned ones';
COMMENT ON COLUMN quorum.stats.rows_applied IS 'rows that the apply worker changed';
COMMENT ON COLUMN quorum.stats.apply_transactions IS 'local transactions of the apply worker';
COMMENT ON COLUMN quorum.stats.blockers_aborted IS
	'local transactions that were aborted because an agreed entry needed their locks';
COMMENT ON COLUMN quorum.stats.linearizable_reads IS
	'statements, or transactions with one snapshot, that waited until they could not be stale';
COMMENT ON COLUMN quorum.stats.read_rounds IS
	'rounds to a majority that were made for them; all that wait at the same time share one, and '
	'the leader makes none while it has a lease';
COMMENT ON COLUMN quorum.stats.elections_started IS 'elections that this node asked for';
COMMENT ON COLUMN quorum.stats.ballots_won IS 'how often it became leader';
COMMENT ON COLUMN quorum.stats.journal_bytes IS 'size of its journal';
COMMENT ON COLUMN quorum.stats.journal_syncs IS 'how often the journal was made durable';
COMMENT ON COLUMN quorum.stats.frames_sent IS 'consensus messages sent';
COMMENT ON COLUMN quorum.stats.frames_received IS 'consensus messages received';
COMMENT ON COLUMN quorum.stats.first_held_index IS
	'the log is held from this index on; what is before has been trimmed; 0: not known yet';
COMMENT ON COLUMN quorum.stats.log_state_index IS
	'a restart of the server needs the log after this index only; 0: all of it';
COMMENT ON COLUMN quorum.stats.queue_wait_time IS
	'time that the committed transactions have waited for a place in the queue '
	'(quorum.max_pending_transactions)';
COMMENT ON COLUMN quorum.stats.quorum_wait_time IS
	'time that they have waited for the quorum''s agreement';
COMMENT ON COLUMN quorum.stats.turn_wait_time IS
	'time that they have waited, once agreed on, for entries before them';
COMMENT ON COLUMN quorum.stats.journal_sync_time IS
	'time that making the journal durable has taken, journal_syncs times';
COMMENT ON COLUMN quorum.stats.stats_reset IS
	'when quorum.reset_stats() was called, or the server was started';
COMMENT ON COLUMN quorum.stats.transactions_throttled IS
	'transactions whose COMMIT flow control has delayed (quorum.max_apply_lag)';
COMMENT ON COLUMN quorum.stats.throttle_wait_time IS 'time by which it has delayed them';
COMMENT ON COLUMN quorum.stats.reads_waited IS
	'those of linearizable_reads that had to wait for a message from another node';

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
	'what a COMMIT on this node waits for on each other one: the way there and back, and the '
	'disk; times are sums in milliseconds';
COMMENT ON COLUMN quorum.peers.node_name IS 'name of the other node';
COMMENT ON COLUMN quorum.peers.round_trips IS
	'messages to it that were answered at once, without its disk';
COMMENT ON COLUMN quorum.peers.round_trip_time IS 'time that these answers took';
COMMENT ON COLUMN quorum.peers.journal_syncs IS 'how often its journal was made durable';
COMMENT ON COLUMN quorum.peers.journal_sync_time IS 'time that this took';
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
	'the last 64 transactions of this node that lost against others (SQLSTATE 40001), oldest first';
COMMENT ON COLUMN quorum.conflicts.occurred_at IS 'when that was';
COMMENT ON COLUMN quorum.conflicts.schema_name IS 'schema of the table';
COMMENT ON COLUMN quorum.conflicts.table_name IS 'table that both of them used';
COMMENT ON COLUMN quorum.conflicts.key IS
	'key that both of them used; NULL: the table as a whole, or its user may not read it';
COMMENT ON COLUMN quorum.conflicts.log_index IS
	'log index of the one that lost; NULL: it held a lock that the other one needed, and was '
	'never proposed';
COMMENT ON COLUMN quorum.conflicts.winner_node IS 'node of the one that came first';
COMMENT ON COLUMN quorum.conflicts.winner_index IS 'log index of the one that came first';
