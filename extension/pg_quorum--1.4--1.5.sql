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
	'whether the member holds a lease, under which its reads need no round trip; NULL without a '
	'recent report';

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
	'linearizable reads that had to wait for a message from another node';

/* ---- status ---- */

CREATE FUNCTION quorum.clone_request(OUT is_pending bool, OUT entry_fails bool) RETURNS record
	AS 'MODULE_PATHNAME', 'quorum_clone_request' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.clone_request() FROM PUBLIC;
COMMENT ON FUNCTION quorum.clone_request() IS
	'internal: whether this node asks "quorumctl heal" for a clone, and whether a log entry keeps failing';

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
COMMENT ON COLUMN quorum.health.is_voter IS 'whether the member counts toward the quorum';
COMMENT ON COLUMN quorum.health.state IS
	'ok, joining, silent, no quorum, has problems, or the trouble that quorum.nodes shows';
COMMENT ON COLUMN quorum.health.lag_time IS 'replication lag; NULL if it is not known';
COMMENT ON COLUMN quorum.health.detail IS 'the cause of the state; quorum.problems has the remedy';

/* ---- suspended tables ---- */

CREATE TABLE quorum.suspended_table
(
	table_id        bigint PRIMARY KEY,
	relation        regclass NOT NULL,
	schema_name     name NOT NULL,
	table_name      name NOT NULL,
	newest_oid      oid NOT NULL,
	shared_checksum text NOT NULL,
	own_checksum    text NOT NULL,
	is_stale        boolean NOT NULL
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
COMMENT ON COLUMN quorum.suspended_table.is_stale IS
	'this node has skipped commits to the table, and lacks them until the resumption';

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

CREATE FUNCTION quorum.table_past(
	table_id bigint, part_name text, OUT was_suspended bool, OUT had_other_id bool, OUT had_part bool)
	LANGUAGE sql STABLE STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$
	/* The records are operations of a write set; see src/log/entries/writeset.h. */
	SELECT EXISTS (SELECT FROM quorum.table_ddl AS h WHERE h.table_id = $1 AND substr(record, 1, 1) = 'z'),
		   EXISTS (SELECT FROM quorum.replicated_table AS r, quorum.table_ddl AS h,
						convert_to(r.schema_name, getdatabaseencoding()) AS s,
						convert_to(r.table_name, getdatabaseencoding()) AS t
				   WHERE r.table_id = $1 AND h.table_id <> $1
					 AND position('C' || int8send(h.table_id) || int4send(length(s)) || s
								  || int4send(length(t)) || t IN record) = 1),
		   EXISTS (SELECT FROM quorum.table_ddl AS h, unnest('{+,-}'::text[]) AS sign
				   WHERE h.table_id = $1 AND change_id <> 0
					 AND position(convert_to(sign || $2 || chr(10), getdatabaseencoding()) IN record) > 0)
$$;
REVOKE ALL ON FUNCTION quorum.table_past(bigint, text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.table_past(bigint, text) TO quorum_admin;
COMMENT ON FUNCTION quorum.table_past(bigint, text) IS
	'internal: tells a joining node whether a table was suspended, whether another one was marked '
	'under its name, and whether a migration has created or dropped that constraint or index';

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
	'those of this node. On a node that has missed that call, confirms that it is upgraded';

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
	'copying (marking is running or was interrupted), active, quarantined (this node''s rows '
	'differ from the majority''s) or suspended (until quorum.resume_tables())';

/* Written by apply, for the foreign keys of this node's own tables (src/tables/rows/removed_keys.h). */
CREATE TABLE quorum.removed_key
(
	lsn             pg_lsn PRIMARY KEY,
	relation        oid NOT NULL,
	constraint_name name NOT NULL,
	horizon         xid NOT NULL,
	failures        int NOT NULL,
	old_key         text[],
	new_key         text[],
	running         xid[] NOT NULL
);
CREATE INDEX removed_key_old_key_idx ON quorum.removed_key USING hash (old_key);
REVOKE ALL ON quorum.removed_key FROM PUBLIC;
COMMENT ON TABLE quorum.removed_key IS
	'internal: referenced keys for which a local foreign key has yet to act; never write to it';
COMMENT ON COLUMN quorum.removed_key.lsn IS 'the order of the changes';
COMMENT ON COLUMN quorum.removed_key.relation IS 'the referencing table';
COMMENT ON COLUMN quorum.removed_key.constraint_name IS 'its foreign key';
COMMENT ON COLUMN quorum.removed_key.horizon IS 'older transactions had ended before the change, unless running';
COMMENT ON COLUMN quorum.removed_key.failures IS 'how often the action has failed';
COMMENT ON COLUMN quorum.removed_key.old_key IS 'NULL: the table is only to be searched for orphans';
COMMENT ON COLUMN quorum.removed_key.new_key IS 'NULL: the row was deleted';
COMMENT ON COLUMN quorum.removed_key.running IS 'the transactions and subtransactions in progress at the change';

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

/* ---- comments of older objects, in the terms of the manual ---- */

COMMENT ON COLUMN quorum.log_holds.state IS
	'active, expired or too large; only an active hold keeps the log';
COMMENT ON COLUMN quorum.log_holds.is_member IS
	'whether the node has joined and is catching up; false while the hold waits for a physical '
	'copy';
COMMENT ON COLUMN quorum.log_holds.retained_bytes IS
	'size of the part of this node''s journal that the hold keeps; limited by '
	'quorum.log_hold_size';
COMMENT ON FUNCTION quorum.adoption_check() IS
	'lists what would prevent replicating the database, and what would stay local';
COMMENT ON VIEW quorum.settings IS
	'the keys of the key-value store that the reader may use; server settings are in '
	'quorum.configuration';
COMMENT ON COLUMN quorum.settings.key IS 'name of the key';
COMMENT ON COLUMN quorum.settings.value IS 'value of the key';
COMMENT ON COLUMN quorum.settings.version IS 'increases with each change of the key';
COMMENT ON VIEW quorum.unreplicated_objects IS
	'the objects that only this node has, which would be missing after a failover';
COMMENT ON VIEW quorum.locks IS
	'the cluster-wide locks that are held, limited to the names that the reader may use';
COMMENT ON COLUMN quorum.locks.token IS
	'the holder''s fencing token, which increases with each new holder';
COMMENT ON COLUMN quorum.locks.data IS 'the data that the holder passed when it acquired the lock';
COMMENT ON COLUMN quorum.locks.ttl IS
	'time until the lock expires unless it is renewed; NULL if it lasts as long as the holder''s '
	'session';
COMMENT ON COLUMN quorum.locks.renewed_ago IS
	'time since this node learned of the last renewal, excluding time without a quorum';
COMMENT ON VIEW quorum.log IS
	'the log entries that this node retains; quorum.log_entries() reads a range of them faster';
COMMENT ON COLUMN quorum.log.log_index IS 'position in the log, the same on all nodes';
COMMENT ON COLUMN quorum.log.origin_node IS 'the node that proposed the entry; NULL for a no-op';
COMMENT ON COLUMN quorum.log.incarnation IS 'identifies the start of that node''s consensus worker';
COMMENT ON COLUMN quorum.log.sequence IS 'number of the proposal within that incarnation';
COMMENT ON COLUMN quorum.log.kind IS
	'transaction, configuration (a membership change), new cluster (from '
	'quorum.force_new_cluster()) or no-op (from a leader election)';
COMMENT ON COLUMN quorum.log.verdict IS
	'applied, rejected (lost a conflict), duplicate (repeats an earlier entry, and has no effect) '
	'or none';
COMMENT ON COLUMN quorum.log.bytes IS 'size of the entry''s payload';
COMMENT ON COLUMN quorum.log.conflict_index IS
	'for a rejected entry, the index of the entry that won the conflict';
COMMENT ON FUNCTION quorum.request_membership(text, text, text, bool) IS
	'internal: a joining server calls it on the leader, which adds it to the cluster';
COMMENT ON VIEW quorum.messages IS
	'the messages in all queues that the reader may use; finished ones are kept for a day, and '
	'dead ones for 30 days';
COMMENT ON COLUMN quorum.messages.id IS
	'the sender''s identifier for the message, unique within the queue';
COMMENT ON COLUMN quorum.messages.state IS
	'ready, taken (by a consumer that has not finished), done, or dead (not finished after '
	'max_attempts deliveries)';
COMMENT ON COLUMN quorum.messages.priority IS 'messages with a higher priority are delivered first';
COMMENT ON COLUMN quorum.messages.attempt IS 'how often the message has been delivered';
COMMENT ON COLUMN quorum.messages.max_attempts IS
	'number of deliveries after which an unfinished message is dead';
COMMENT ON COLUMN quorum.messages.not_before IS
	'the earliest time at which the message is delivered';
COMMENT ON COLUMN quorum.messages.body IS 'content of the message; NULL once it is done';
COMMENT ON VIEW quorum.snapshot_progress IS
	'progress of this node''s initial sync or resync; empty if there has been none since the '
	'server started';
COMMENT ON COLUMN quorum.snapshot_progress.snapshot_index IS
	'log index of the donor''s snapshot; NULL if it is not known yet';
COMMENT ON COLUMN quorum.snapshot_progress.schema_name IS
	'schema of the table that is being copied; NULL between tables';
COMMENT ON COLUMN quorum.snapshot_progress.table_name IS
	'the table that is being copied; NULL between tables';
COMMENT ON COLUMN quorum.snapshot_progress.tables_done IS 'number of tables copied so far';
COMMENT ON COLUMN quorum.snapshot_progress.tables_total IS 'number of tables to copy';
COMMENT ON COLUMN quorum.snapshot_progress.rows_copied IS 'number of rows copied so far';
COMMENT ON COLUMN quorum.snapshot_progress.rows_kept IS
	'number of this node''s rows that match the donor''s, and are kept';
COMMENT ON COLUMN quorum.snapshot_progress.rows_deleted IS
	'number of this node''s rows that the donor lacks or that differ, excluding tables that are '
	'emptied first';
COMMENT ON COLUMN quorum.snapshot_progress.bytes_received IS 'bytes received from the donor';
COMMENT ON COLUMN quorum.snapshot_progress.bytes_estimated IS
	'size of the tables on the donor, as a rough estimate of the bytes to receive';
COMMENT ON FUNCTION quorum.sweep_services(int) IS
	'internal: deletes a limited number of old messages, expired locks and old idempotency keys; '
	'returns how many';
COMMENT ON COLUMN quorum.slots.confirmed_index IS
	'for a cluster slot, the log index that its consumer has confirmed';
COMMENT ON COLUMN quorum.slots.lag_entries IS
	'for a cluster slot, the number of log entries after confirmed_index';
COMMENT ON COLUMN quorum.slots.confirmed_at IS
	'for a cluster slot, when confirmed_index last advanced';
COMMENT ON COLUMN quorum.slots.problem IS 'why the consumer cannot continue on that node';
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
COMMENT ON COLUMN quorum.stats.throttle_wait_time IS
	'time by which flow control has delayed commits';
COMMENT ON VIEW quorum.peers IS
	'network and disk latency of each other node, for which a COMMIT on this node waits; times '
	'are totals in milliseconds';
COMMENT ON COLUMN quorum.peers.round_trips IS 'messages that the node answered without a disk sync';
COMMENT ON COLUMN quorum.peers.round_trip_time IS 'total time of those round trips';
COMMENT ON COLUMN quorum.peers.journal_syncs IS 'how often that node''s journal was synced to disk';
COMMENT ON COLUMN quorum.peers.journal_sync_time IS 'total time of those syncs';
COMMENT ON VIEW quorum.conflicts IS
	'this node''s last 64 transactions that lost a conflict (SQLSTATE 40001), oldest first';
COMMENT ON COLUMN quorum.conflicts.occurred_at IS 'time of the conflict';
COMMENT ON COLUMN quorum.conflicts.table_name IS 'the table that both transactions used';
COMMENT ON COLUMN quorum.conflicts.key IS
	'the key that both transactions used; NULL for the whole table, or if the transaction''s user '
	'may not read the key';
COMMENT ON COLUMN quorum.conflicts.log_index IS
	'log index of the transaction that lost; NULL if it was aborted for blocking apply before it '
	'was proposed';
COMMENT ON COLUMN quorum.conflicts.winner_node IS 'node of the transaction that won';
COMMENT ON COLUMN quorum.conflicts.winner_index IS 'log index of the transaction that won';
COMMENT ON VIEW quorum.status IS 'the state of this node, in one row; reading it never waits';
COMMENT ON COLUMN quorum.status.node_name IS 'name of this node; NULL while it is in no cluster';
COMMENT ON COLUMN quorum.status.role IS
	'leader, follower, candidate, learner, stopped, or removed (no longer a member)';
COMMENT ON COLUMN quorum.status.ballot IS
	'the highest Paxos ballot that this node has promised, as its round and the number of its '
	'proposer';
COMMENT ON COLUMN quorum.status.has_quorum IS
	'whether this node is, or is in contact with, a leader that a majority answers';
COMMENT ON COLUMN quorum.status.voters_reachable IS
	'number of voters that this node can reach, including itself';
COMMENT ON COLUMN quorum.status.quorum_size IS 'number of voters that form a majority';
COMMENT ON COLUMN quorum.status.applied_index IS 'last log index that this node has applied';
COMMENT ON COLUMN quorum.status.last_error IS
	'why this node has stopped or is impaired; NULL if it is healthy';
COMMENT ON COLUMN quorum.status.log_format IS
	'the cluster''s log format; it is raised automatically once all members support a newer one, '
	'after which older releases cannot be members';
COMMENT ON COLUMN quorum.status.writes IS
	'the write mode: leader (single-primary) or any (multi-primary); see quorum.set_writes()';
COMMENT ON COLUMN quorum.status.no_quorum_since IS
	'when this node lost its quorum; NULL if it has one';
COMMENT ON COLUMN quorum.status.worker_seen_at IS
	'when the consensus worker was last active; more than a second ago means that it hangs or its '
	'disk is slow';
COMMENT ON COLUMN quorum.status.write_limit IS
	'the limit that flow control sets, in bytes of log per second';
COMMENT ON VIEW quorum.nodes IS
	'the members of the cluster, according to their latest reports; unknown values are NULL';
COMMENT ON COLUMN quorum.nodes.conninfo IS
	'the connection string with which the other nodes reach the member, without a password';
COMMENT ON COLUMN quorum.nodes.is_voter IS
	'whether the member votes; false for a learner, or while it catches up';
COMMENT ON COLUMN quorum.nodes.as_voter IS
	'whether the member will vote once it has caught up; false for a learner';
COMMENT ON COLUMN quorum.nodes.is_leader IS
	'whether the member is the leader, as far as this node knows';
COMMENT ON COLUMN quorum.nodes.reachable IS 'whether this node can send to the member now';
COMMENT ON COLUMN quorum.nodes.accepted_index IS
	'last log index up to which the member has reported all entries as durable';
COMMENT ON COLUMN quorum.nodes.applied_index IS
	'last log index that the member has reported as applied; for release 1.0, as chosen';
COMMENT ON COLUMN quorum.nodes.lag_entries IS
	'chosen entries that the member had not applied at its last report; for a silent member, '
	'counted up to now';
COMMENT ON COLUMN quorum.nodes.last_contact IS
	'when this node last received a message from the member';
COMMENT ON COLUMN quorum.nodes.round_trip IS 'the last measured round-trip time';
COMMENT ON COLUMN quorum.nodes.link_state IS
	'the worst state of the other members'' links to this one: connecting, up, down, or refused '
	'(the login was rejected)';
COMMENT ON COLUMN quorum.nodes.link_kind IS
	'whether that link uses a walsender, or an ordinary connection for which applications compete';
COMMENT ON COLUMN quorum.nodes.link_since IS 'when that link entered its state';
COMMENT ON COLUMN quorum.nodes.newest_log_format IS
	'the newest log format that the member supports; see log_format in quorum.status';
COMMENT ON COLUMN quorum.nodes.role IS
	'leader, follower, candidate, learner, witness, stopped or removed; NULL without a recent '
	'report';
COMMENT ON COLUMN quorum.nodes.trouble IS
	'stopped, not applying, refused, unreachable, link down, impaired, blocked, slow disk or '
	'lagging; NULL if there is none';
COMMENT ON COLUMN quorum.nodes.last_error IS 'last_error in the member''s quorum.status';
COMMENT ON COLUMN quorum.nodes.stopped_at_index IS
	'log index of the entry at which apply has stopped; NULL if it has not stopped';
COMMENT ON COLUMN quorum.nodes.blocked_by IS
	'ID of the process on the member whose lock blocks apply';
COMMENT ON COLUMN quorum.nodes.lag_time IS
	'replication lag: the age of the oldest chosen entry that the member has not applied, or 0';
COMMENT ON COLUMN quorum.nodes.journal_sync_time IS
	'recent duration of a sync of the member''s journal; NULL if nothing was written';
COMMENT ON COLUMN quorum.nodes.leader_priority IS 'the member''s quorum.leader_priority';
COMMENT ON COLUMN quorum.nodes.version IS
	'the member''s version of pg_quorum; NULL for 1.0, which does not report it';
COMMENT ON COLUMN quorum.nodes.server_version IS 'the member''s version of PostgreSQL';
COMMENT ON COLUMN quorum.nodes.reported_at IS 'time of the member''s last report';
COMMENT ON COLUMN quorum.nodes.apply_backlog IS
	'estimated time that the member needs to apply its backlog; NULL while it makes no progress';
COMMENT ON COLUMN quorum.nodes.joining IS
	'whether the member is still in its initial sync, or catching up after its join';
COMMENT ON COLUMN quorum.nodes.cluster_slots IS
	'the member''s quorum.cluster_slots, which should be the same on all data nodes';
COMMENT ON COLUMN quorum.nodes.problems IS
	'names of the member''s own findings in quorum.problems; NULL if it reports none';
COMMENT ON COLUMN quorum.problems.cannot_serve IS
	'whether the problem keeps the node from serving; a leader with such a problem switches over';
COMMENT ON COLUMN quorum.problems.description IS 'a short description of the problem';
COMMENT ON COLUMN quorum.problems.remedy IS 'what to do about the problem';
COMMENT ON VIEW quorum.progress IS 'long operations that are running on this node';
COMMENT ON COLUMN quorum.progress.pid IS 'ID of the process that runs the operation';
COMMENT ON COLUMN quorum.progress.phase IS 'the current phase of the operation';
COMMENT ON COLUMN quorum.progress.table_name IS 'the table that is being processed, if any';
COMMENT ON COLUMN quorum.progress.done IS 'amount of work done so far, in the given unit';
COMMENT ON COLUMN quorum.progress.total IS
	'estimated total amount of work; NULL if it is not known';
COMMENT ON COLUMN quorum.progress.per_second IS 'average amount of work done per second';
COMMENT ON COLUMN quorum.progress.time_left IS
	'estimated remaining time at that rate; NULL if it is not known';
COMMENT ON COLUMN quorum.progress.started_at IS 'when the operation began';
COMMENT ON COLUMN quorum.progress.database IS
	'the database to which the process is connected; table_name is NULL for a table of another '
	'database';
COMMENT ON COLUMN quorum.subscriptions.enabled IS 'whether the subscription is enabled';
COMMENT ON COLUMN quorum.subscriptions.node_name IS 'the node that last ran the subscription';
COMMENT ON COLUMN quorum.subscriptions.tables IS 'number of tables that the subscription writes';
COMMENT ON COLUMN quorum.subscriptions.tables_syncing IS
	'number of tables that have not finished their initial sync';
COMMENT ON COLUMN quorum.tables.row_count IS 'number of rows when the table became active';
COMMENT ON COLUMN quorum.tables.activated_index IS
	'log index from which the table is replicated; NULL on the node that it was copied from';
COMMENT ON COLUMN quorum.tables.table_id IS 'the table''s number in the log, the same on all nodes';
COMMENT ON FUNCTION quorum.replicate(regclass) IS
	'marks a table: copies its definition and rows to all nodes, after which each write needs a '
	'quorum';
COMMENT ON FUNCTION quorum.replicate_tables(regclass[], bool) IS
	'marks several tables at once; with overwrite, this node''s rows replace those of copies that '
	'differ';
COMMENT ON FUNCTION quorum.unreplicate(regclass) IS
	'unmarks a table; it becomes local on this node, and read-only on each other node until it is '
	'unmarked there';
COMMENT ON FUNCTION quorum.check_replicate(name, name, text, text) IS
	'internal: why this node could not accept a table with that name, shape and definition; NULL '
	'if it can';
COMMENT ON FUNCTION quorum.last_commit_index() IS
	'log index of this session''s last replicated commit; NULL if there is none';
COMMENT ON VIEW quorum.token_memory IS 'retention of idempotency keys (quorum.token), in one row';
COMMENT ON COLUMN quorum.token_memory.capacity IS
	'how many of the newest keys and cancellation entries are kept in memory; older ones are rows '
	'of a table';
COMMENT ON COLUMN quorum.token_memory.remembered IS
	'how many keys and cancellation entries are in memory now';
COMMENT ON COLUMN quorum.token_memory.forgotten_up_to_index IS
	'keys of transactions up to this log index may have expired; NULL if none has';
COMMENT ON COLUMN quorum.token_memory.oldest_age IS
	'how long this node has known the oldest key in the table; NULL if the table is empty';
COMMENT ON COLUMN quorum.token_memory.has_room IS 'always true; kept for compatibility';
COMMENT ON COLUMN quorum.token_memory.forgotten_early IS 'always 0; kept for compatibility';
COMMENT ON FUNCTION quorum.sweep_tokens(int, interval) IS
	'internal: deletes a limited number of the idempotency keys that have passed an age; returns '
	'how many';
COMMENT ON VIEW quorum.checks IS
	'the latest comparisons of the replicated tables, with each member''s result';
COMMENT ON COLUMN quorum.checks.outcome IS
	'checked, skipped, unreadable (the copy is damaged) or missing (the member has not reported '
	'yet)';
COMMENT ON COLUMN quorum.checks.row_count IS
	'number of rows in the member''s copy; NULL unless it was checked';
COMMENT ON COLUMN quorum.checks.checksum IS
	'checksum of the member''s rows; NULL unless the copy was checked';
COMMENT ON FUNCTION quorum.compare_begin(bigint, bigint) IS
	'internal: returns the snapshot that is held at a log index for a node whose copy of a table '
	'differs';
