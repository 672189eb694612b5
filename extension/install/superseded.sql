/*
 * superseded.sql
 *	  Earlier variants of the functions behind quorum.status, quorum.nodes and quorum.stats.
 *
 * They stay because users' objects may depend on them.
 */

CREATE FUNCTION quorum.node_status(
	OUT node_name text, OUT role text, OUT leader_name text, OUT ballot text, OUT has_quorum bool,
	OUT voters int, OUT voters_reachable int, OUT quorum_size int, OUT chosen_index bigint,
	OUT applied_index bigint, OUT last_error text)
	AS 'MODULE_PATHNAME', 'quorum_node_status' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.node_status() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.node_status() TO PUBLIC;
COMMENT ON FUNCTION quorum.node_status() IS 'internal: beneath the view quorum.status';

CREATE FUNCTION quorum.node_status_1_1(
	OUT node_name text, OUT role text, OUT leader_name text, OUT ballot text, OUT has_quorum bool,
	OUT voters int, OUT voters_reachable int, OUT quorum_size int, OUT chosen_index bigint,
	OUT applied_index bigint, OUT last_error text, OUT log_format int, OUT writes text,
	OUT no_quorum_since timestamptz, OUT worker_seen_at timestamptz)
	AS 'MODULE_PATHNAME', 'quorum_node_status_1_1' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.node_status_1_1() IS 'internal: beneath the view quorum.status';

CREATE FUNCTION quorum.node_status_1_2(
	OUT node_name text, OUT role text, OUT leader_name text, OUT ballot text, OUT has_quorum bool,
	OUT voters int, OUT voters_reachable int, OUT quorum_size int, OUT chosen_index bigint,
	OUT applied_index bigint, OUT last_error text, OUT log_format int, OUT writes text,
	OUT no_quorum_since timestamptz, OUT worker_seen_at timestamptz, OUT resync_status text,
	OUT failover_problem text, OUT xid_lag bigint, OUT throttled_by text, OUT write_limit bigint)
	AS 'MODULE_PATHNAME', 'quorum_node_status_1_2' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.node_status_1_2() IS 'internal: beneath the view quorum.status';

CREATE FUNCTION quorum.node_members_1_1(
	OUT node_id int, OUT node_name text, OUT conninfo text, OUT is_voter bool, OUT is_leader bool,
	OUT reachable bool, OUT accepted_index bigint, OUT applied_index bigint, OUT lag_entries bigint,
	OUT last_contact timestamptz, OUT round_trip interval, OUT as_voter bool, OUT link_state text,
	OUT link_kind text, OUT link_error text, OUT link_since timestamptz, OUT newest_log_format int,
	OUT role text, OUT trouble text, OUT last_error text, OUT stopped_at_index bigint,
	OUT blocked_by int, OUT lag_time interval, OUT journal_sync_time interval,
	OUT leader_priority int, OUT version text, OUT server_version text, OUT reported_at timestamptz)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_node_members_1_1' LANGUAGE C VOLATILE ROWS 5;
COMMENT ON FUNCTION quorum.node_members_1_1() IS 'internal: beneath the view quorum.nodes';

CREATE FUNCTION quorum.node_members_1_2(
	OUT node_id int, OUT node_name text, OUT conninfo text, OUT is_voter bool, OUT is_leader bool,
	OUT reachable bool, OUT accepted_index bigint, OUT applied_index bigint, OUT lag_entries bigint,
	OUT last_contact timestamptz, OUT round_trip interval, OUT as_voter bool, OUT link_state text,
	OUT link_kind text, OUT link_error text, OUT link_since timestamptz, OUT newest_log_format int,
	OUT role text, OUT trouble text, OUT last_error text, OUT stopped_at_index bigint,
	OUT blocked_by int, OUT lag_time interval, OUT journal_sync_time interval,
	OUT leader_priority int, OUT version text, OUT server_version text, OUT reported_at timestamptz,
	OUT apply_backlog interval, OUT joining bool, OUT join_progress text, OUT cluster_slots bool)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_node_members_1_2' LANGUAGE C VOLATILE ROWS 5;
COMMENT ON FUNCTION quorum.node_members_1_2() IS 'internal: beneath the view quorum.nodes';

CREATE FUNCTION quorum.node_counters(
	OUT transactions_committed bigint, OUT transactions_rejected bigint,
	OUT transactions_refused bigint, OUT transactions_abandoned bigint,
	OUT average_commit_wait interval, OUT bytes_proposed bigint, OUT entries_applied bigint,
	OUT rows_applied bigint, OUT apply_transactions bigint, OUT blockers_aborted bigint,
	OUT linearizable_reads bigint, OUT read_rounds bigint, OUT elections_started bigint,
	OUT ballots_won bigint, OUT journal_bytes bigint, OUT journal_syncs bigint,
	OUT frames_sent bigint, OUT frames_received bigint, OUT first_held_index bigint,
	OUT log_state_index bigint)
	AS 'MODULE_PATHNAME', 'quorum_node_counters' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.node_counters() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.node_counters() TO PUBLIC;
COMMENT ON FUNCTION quorum.node_counters() IS 'internal: beneath the view quorum.stats';

CREATE FUNCTION quorum.node_counters_1_1(
	OUT transactions_committed bigint, OUT transactions_rejected bigint,
	OUT transactions_refused bigint, OUT transactions_abandoned bigint,
	OUT average_commit_wait interval, OUT bytes_proposed bigint, OUT entries_applied bigint,
	OUT rows_applied bigint, OUT apply_transactions bigint, OUT blockers_aborted bigint,
	OUT linearizable_reads bigint, OUT read_rounds bigint, OUT elections_started bigint,
	OUT ballots_won bigint, OUT journal_bytes bigint, OUT journal_syncs bigint,
	OUT frames_sent bigint, OUT frames_received bigint, OUT first_held_index bigint,
	OUT log_state_index bigint, OUT queue_wait_time float8, OUT quorum_wait_time float8,
	OUT turn_wait_time float8, OUT journal_sync_time float8, OUT stats_reset timestamptz)
	AS 'MODULE_PATHNAME', 'quorum_node_counters_1_1' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.node_counters_1_1() IS 'internal: beneath the view quorum.stats';

CREATE FUNCTION quorum.node_counters_1_2(
	OUT transactions_committed bigint, OUT transactions_rejected bigint,
	OUT transactions_refused bigint, OUT transactions_abandoned bigint,
	OUT average_commit_wait interval, OUT bytes_proposed bigint, OUT entries_applied bigint,
	OUT rows_applied bigint, OUT apply_transactions bigint, OUT blockers_aborted bigint,
	OUT linearizable_reads bigint, OUT read_rounds bigint, OUT elections_started bigint,
	OUT ballots_won bigint, OUT journal_bytes bigint, OUT journal_syncs bigint,
	OUT frames_sent bigint, OUT frames_received bigint, OUT first_held_index bigint,
	OUT log_state_index bigint, OUT queue_wait_time float8, OUT quorum_wait_time float8,
	OUT turn_wait_time float8, OUT journal_sync_time float8, OUT stats_reset timestamptz,
	OUT transactions_throttled bigint, OUT throttle_wait_time float8)
	AS 'MODULE_PATHNAME', 'quorum_node_counters_1_2' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.node_counters_1_2() IS 'internal: beneath the view quorum.stats';
