/*
 * pg_quorum--1.4--1.5.sql
 *	  What extension 1.5 adds to 1.4.  Each change is also in install/, so that a new installation
 *	  equals an updated one; see README.
 *
 * A node's library is replaced before its extension is updated, so the library also serves databases
 * at earlier versions, and other nodes may be at those versions:
 *	- A C function that a released script names keeps its arguments and result columns.  A variant
 *	  with more of them is a new function, with the suffix _1_5.
 *	- A view gets new columns at its end, by CREATE OR REPLACE VIEW, which keeps its privileges and
 *	  the objects that depend on it.
 *	- PUBLIC may execute a new function until its section revokes that.
 *
 * There is one section per subject, in alphabetical order, with its objects, comments and privileges.
 */
\echo Use "ALTER EXTENSION pg_quorum UPDATE TO '1.5'" to load this file. \quit

/* The server resets this at the end of the script. */
SET LOCAL search_path = pg_catalog, pg_temp;

/* ---- leases ---- */

CREATE FUNCTION quorum.node_members_1_5(
	OUT node_id int, OUT node_name text, OUT conninfo text, OUT is_voter bool, OUT is_leader bool,
	OUT reachable bool, OUT accepted_index bigint, OUT applied_index bigint, OUT lag_entries bigint,
	OUT last_contact timestamptz, OUT round_trip interval, OUT as_voter bool, OUT link_state text,
	OUT link_kind text, OUT link_error text, OUT link_since timestamptz, OUT newest_log_format int,
	OUT role text, OUT trouble text, OUT last_error text, OUT stopped_at_index bigint,
	OUT blocked_by int, OUT lag_time interval, OUT journal_sync_time interval,
	OUT leader_priority int, OUT version text, OUT server_version text, OUT reported_at timestamptz,
	OUT apply_backlog interval, OUT joining bool, OUT join_progress text, OUT cluster_slots bool,
	OUT holds_lease bool)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_node_members_1_5' LANGUAGE C VOLATILE ROWS 5;
REVOKE ALL ON FUNCTION quorum.node_members_1_5() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.node_members_1_5() TO PUBLIC;
COMMENT ON FUNCTION quorum.node_members_1_5() IS 'internal: beneath the view quorum.nodes';

CREATE OR REPLACE VIEW quorum.nodes AS
	SELECT node_name, conninfo, is_voter, as_voter, is_leader, reachable, accepted_index,
		   applied_index, lag_entries, last_contact, round_trip, link_state, link_kind, link_error,
		   link_since, newest_log_format, role, trouble, last_error, stopped_at_index, blocked_by,
		   lag_time, journal_sync_time, leader_priority, version, server_version, reported_at,
		   apply_backlog, joining, join_progress, cluster_slots,
		   (SELECT pg_catalog.array_agg(p.problem) FROM quorum.node_problems() AS p
			WHERE p.node_name = m.node_name) AS problems, holds_lease
	FROM quorum.node_members_1_5() AS m;
COMMENT ON COLUMN quorum.nodes.holds_lease IS
	'it reports a lease, under which its reads need no message; NULL without a recent report';

/* These two also set up the peer role, its password and the settings, and so are for superusers. */
CREATE FUNCTION quorum.init(node_name text, conninfo text, password text, writes text DEFAULT 'any')
	RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_init' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.init(text, text, text, text) FROM PUBLIC;
COMMENT ON FUNCTION quorum.init(text, text, text, text) IS
	'makes this server the first node of a new cluster, whose nodes log in with this password';

CREATE FUNCTION quorum.join(
	node_name text, conninfo text, via text, password text, as_voter bool DEFAULT true,
	keep_rows bool DEFAULT false)
	RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_join' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.join(text, text, text, text, bool, bool) FROM PUBLIC;
COMMENT ON FUNCTION quorum.join(text, text, text, text, bool, bool) IS
	'joins this server to the cluster at via, whose nodes log in with this password; keep_rows '
	'allows existing rows, but deletes all that the cluster does not have';

CREATE FUNCTION quorum.allow_peer(conninfo text) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_allow_peer' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.allow_peer(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.allow_peer(text) TO quorum_peer;
COMMENT ON FUNCTION quorum.allow_peer(text) IS
	'adds another node''s address to this server''s password file, with the peer role''s password';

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

CREATE OR REPLACE VIEW quorum.stats AS
	SELECT transactions_committed, transactions_rejected, transactions_refused,
		   transactions_abandoned, average_commit_wait, bytes_proposed, entries_applied,
		   rows_applied, apply_transactions, blockers_aborted, linearizable_reads, read_rounds,
		   elections_started, ballots_won, journal_bytes, journal_syncs, frames_sent,
		   frames_received, first_held_index, log_state_index, queue_wait_time, quorum_wait_time,
		   turn_wait_time, journal_sync_time, stats_reset, transactions_throttled,
		   throttle_wait_time, reads_waited
	FROM quorum.node_counters_1_5();
COMMENT ON COLUMN quorum.stats.reads_waited IS
	'those of linearizable_reads that had to wait for a message from another node';

/* ---- status ---- */

CREATE FUNCTION quorum.node_status_1_5(
	OUT node_name text, OUT role text, OUT leader_name text, OUT ballot text, OUT has_quorum bool,
	OUT voters int, OUT voters_reachable int, OUT quorum_size int, OUT chosen_index bigint,
	OUT applied_index bigint, OUT last_error text, OUT log_format int, OUT writes text,
	OUT no_quorum_since timestamptz, OUT worker_seen_at timestamptz, OUT resync_status text,
	OUT failover_problem text, OUT xid_lag bigint, OUT throttled_by text, OUT write_limit bigint,
	OUT failures_tolerated int)
	AS 'MODULE_PATHNAME', 'quorum_node_status_1_5' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.node_status_1_5() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.node_status_1_5() TO PUBLIC;
COMMENT ON FUNCTION quorum.node_status_1_5() IS 'internal: beneath the view quorum.status';

CREATE OR REPLACE VIEW quorum.status AS
	SELECT node_name, role, leader_name, ballot, has_quorum, voters, voters_reachable, quorum_size,
		   chosen_index, applied_index, last_error, log_format, writes, no_quorum_since,
		   worker_seen_at, resync_status, failover_problem, xid_lag, throttled_by, write_limit,
		   failures_tolerated
	FROM quorum.node_status_1_5();
COMMENT ON COLUMN quorum.status.failures_tolerated IS
	'how many more voters may fail, whichever they are, before commits stop; 0 without a quorum';

CREATE OR REPLACE VIEW quorum.problems AS
	SELECT * FROM quorum.node_problems()
	UNION ALL
	SELECT node_name, 'node_trouble', trouble IN ('stopped', 'not applying', 'unreachable'),
		   'has trouble', concat_ws(': ', trouble, coalesce(last_error, link_error)),
		   CASE trouble
			WHEN 'unreachable' THEN 'Start that server, or repair the network.'
			WHEN 'link down' THEN 'Repair the network, or correct the address with quorum.alter_node().'
			WHEN 'refused' THEN 'Correct the password, the peer role or pg_hba.conf on that server.'
			WHEN 'blocked' THEN 'End the transaction of the process in quorum.nodes.blocked_by.'
			WHEN 'slow disk' THEN 'Check the disk of that node''s journal.'
			WHEN 'lagging' THEN 'Wait until that node has caught up, or reduce the load.'
			ELSE 'Remove the cause that the detail or that server''s log names.' END
	FROM quorum.node_members_1_5() WHERE trouble IS NOT NULL
	UNION ALL
	SELECT node_name, 'no_quorum', true, 'has no quorum',
		   CASE WHEN voters_reachable >= quorum_size THEN 'a majority is reachable, but has no leader'
			ELSE format('%s of %s voters are reachable, and %s are needed', voters_reachable, voters,
						quorum_size) END,
		   'Start the other voters, or repair the links to them; see quorum.health.'
	FROM quorum.node_status_1_5() WHERE node_name IS NOT NULL AND NOT has_quorum
	UNION ALL
	SELECT node_name, 'no_failure_tolerated', false, 'is in a cluster that survives no failure',
		   format('%s of %s voters are reachable, and %s are needed', voters_reachable, voters,
				  quorum_size),
		   CASE WHEN voters < 3 THEN 'Add nodes or promote learners until there are three voters.'
			ELSE 'Repair the voters and links that quorum.health shows with trouble.' END
	FROM quorum.node_status_1_5()
	WHERE has_quorum AND failures_tolerated = 0 AND (SELECT count(*) FROM quorum.node_members_1_5()) > 1;
COMMENT ON VIEW quorum.problems IS 'what is wrong with the cluster or a member, and the remedy';
COMMENT ON COLUMN quorum.problems.node_name IS
	'the member that has the problem; this node for a problem of the whole cluster';

CREATE VIEW quorum.health AS
	SELECT n.node_name, n.role, n.is_voter,
		   CASE WHEN n.trouble IS NOT NULL THEN n.trouble
			WHEN n.joining THEN 'joining'
			WHEN n.role IS NULL THEN 'silent'
			WHEN NOT s.has_quorum AND (n.node_name = s.node_name OR NOT bool_or(n.role = 'leader') OVER ())
				THEN 'no quorum'
			WHEN p.names IS NOT NULL THEN 'has problems'
			ELSE 'ok' END AS state,
		   CASE WHEN n.role IS NOT NULL AND s.has_quorum THEN n.lag_time END AS lag_time,
		   coalesce(n.last_error, n.link_error, n.join_progress, p.names) AS detail
	FROM quorum.node_members_1_5() AS n, quorum.node_status_1_5() AS s,
		 LATERAL (SELECT string_agg(problem, ', ') FROM quorum.node_problems()
				  WHERE node_name = n.node_name) AS p (names)
	ORDER BY n.node_id;
REVOKE ALL ON quorum.health FROM PUBLIC;
GRANT SELECT ON quorum.health TO PUBLIC;
COMMENT ON VIEW quorum.health IS 'one short row for each member; quorum.nodes has all columns';
COMMENT ON COLUMN quorum.health.node_name IS 'name of the member';
COMMENT ON COLUMN quorum.health.role IS 'as in quorum.nodes';
COMMENT ON COLUMN quorum.health.is_voter IS 'whether it counts for the majority';
COMMENT ON COLUMN quorum.health.state IS
	'ok, joining, silent, no quorum, has problems, or the trouble that quorum.nodes shows';
COMMENT ON COLUMN quorum.health.lag_time IS 'its replication lag; NULL if that is not known';
COMMENT ON COLUMN quorum.health.detail IS 'the cause of its state; quorum.problems has the remedy';

/* ---- suspended tables ---- */

CREATE TABLE quorum.suspended_table
(
	table_id        bigint PRIMARY KEY,
	relation        regclass NOT NULL,
	schema_name     name NOT NULL,
	table_name      name NOT NULL,
	newest_oid      oid NOT NULL,
	shared_checksum text NOT NULL,
	own_checksum    text NOT NULL
);
REVOKE ALL ON quorum.suspended_table FROM PUBLIC;
COMMENT ON TABLE quorum.suspended_table IS
	'internal: the tables that are suspended on this node; never write to it';
COMMENT ON COLUMN quorum.suspended_table.table_id IS 'the number that the table had in the log';
COMMENT ON COLUMN quorum.suspended_table.relation IS 'the table, which may have been dropped since';
COMMENT ON COLUMN quorum.suspended_table.schema_name IS 'its schema at the suspension';
COMMENT ON COLUMN quorum.suspended_table.table_name IS 'its name at the suspension';
COMMENT ON COLUMN quorum.suspended_table.newest_oid IS 'objects with a later OID were created since';
COMMENT ON COLUMN quorum.suspended_table.shared_checksum IS 'of the cluster''s rows at the suspension';
COMMENT ON COLUMN quorum.suspended_table.own_checksum IS
	'of this node''s rows then, which are older if it learned of the suspension in a resync';

CREATE TABLE quorum.suspended_key
(
	relation regclass NOT NULL,
	key_hash bigint NOT NULL
);
CREATE INDEX ON quorum.suspended_key (relation, key_hash);
ALTER TABLE quorum.suspended_key REPLICA IDENTITY FULL;
REVOKE ALL ON quorum.suspended_key FROM PUBLIC;
COMMENT ON TABLE quorum.suspended_key IS
	'internal: the rows that existed at the suspension, and so are the same rows on all nodes';
COMMENT ON COLUMN quorum.suspended_key.relation IS 'the suspended table';
COMMENT ON COLUMN quorum.suspended_key.key_hash IS 'a hash of the row''s primary key';

CREATE FUNCTION quorum.suspend_tables() RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_suspend_tables' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.suspend_tables() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.suspend_tables() TO quorum_admin;
COMMENT ON FUNCTION quorum.suspend_tables() IS
	'freezes the marked tables on all nodes, so that an application can upgrade each copy';

CREATE FUNCTION quorum.resume_tables(overwrite boolean DEFAULT false) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_resume_tables' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.resume_tables(bool) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.resume_tables(bool) TO quorum_admin;
COMMENT ON FUNCTION quorum.resume_tables(bool) IS
	'shares the suspended tables again; with overwrite, upgraded copies that have other rows get '
	'those of this node';

CREATE OR REPLACE VIEW quorum.tables AS
	SELECT r.schema_name, r.table_name,
		   CASE WHEN h.quarantined_index IS NOT NULL THEN 'quarantined'
				WHEN r.state = 'a' THEN 'active' ELSE 'copying' END AS state,
		   r.row_count,
		   CASE WHEN c.reltuples >= 0 THEN c.reltuples::bigint END AS estimated_rows,
		   m.node_name AS origin_node,
		   r.activated_index, r.table_id
	FROM quorum.replicated_table r
		 LEFT JOIN pg_catalog.pg_class c ON c.oid = r.relation
		 LEFT JOIN quorum.table_health h ON h.table_id = r.table_id
		 LEFT JOIN quorum.node_members() m ON m.node_id = r.origin_node
	UNION ALL
	SELECT s.schema_name, s.table_name, 'suspended', NULL, NULL, NULL, NULL, s.table_id
	FROM quorum.suspended_table s;
COMMENT ON COLUMN quorum.tables.state IS
	'copying: quorum.replicate() is sending its rows, or was interrupted; active: each write '
	'needs a quorum; quarantined: active, but this node''s rows differ from a majority''s; '
	'suspended: read-only until quorum.resume_tables()';

/* Written by apply, for the foreign keys of this node's own tables (src/tables/rows/removed_keys.h). */
CREATE TABLE quorum.removed_key
(
	lsn             pg_lsn PRIMARY KEY,
	relation        oid NOT NULL,
	constraint_name name NOT NULL,
	horizon         xid NOT NULL,
	failures        int NOT NULL,
	old_key         text[],
	new_key         text[]
);
CREATE INDEX removed_key_old_key_idx ON quorum.removed_key USING hash (old_key);
REVOKE ALL ON quorum.removed_key FROM PUBLIC;
COMMENT ON TABLE quorum.removed_key IS
	'internal: referenced keys for which a local foreign key has yet to act; never write to it';
COMMENT ON COLUMN quorum.removed_key.lsn IS 'the order of the changes';
COMMENT ON COLUMN quorum.removed_key.relation IS 'the referencing table';
COMMENT ON COLUMN quorum.removed_key.constraint_name IS 'its foreign key';
COMMENT ON COLUMN quorum.removed_key.horizon IS 'all older transactions had ended before the change';
COMMENT ON COLUMN quorum.removed_key.failures IS 'how often the action has failed';
COMMENT ON COLUMN quorum.removed_key.old_key IS 'NULL: the table is only to be searched for orphans';
COMMENT ON COLUMN quorum.removed_key.new_key IS 'NULL: the row was deleted';

/*
 * Lets quorum.receive() skip delayed messages in the index.  The rebuild blocks apply, which aborts this
 * script after quorum.lock_grace_period.  So a large table keeps its index, which the library also serves.
 */
DO $$
BEGIN
	IF pg_catalog.pg_relation_size('quorum.message') <= 64 * 1024 * 1024 THEN
		DROP INDEX IF EXISTS quorum.message_ready;
		CREATE INDEX message_ready ON quorum.message (queue, priority DESC, sent) INCLUDE (not_before)
			WHERE state = 'ready';
	END IF;
END
$$;
