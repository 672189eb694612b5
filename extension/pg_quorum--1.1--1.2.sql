/*
 * pg_quorum--1.1--1.2.sql
 *	  What extension 1.2 adds to 1.1.  CREATE EXTENSION runs the scripts of 1.0 and 1.1 first, so a
 *	  new installation equals an updated one.  Those scripts are released and must not change.
 *
 * A node's library is replaced before its extension is updated, so the library also serves databases
 * at 1.0 and 1.1, and other nodes may be at those versions:
 *	- A C function that a released script names keeps its arguments and result columns.  A variant
 *	  with more of them is a new function, with the suffix _1_2.
 *	- A view gets new columns at its end, by CREATE OR REPLACE VIEW, which keeps its privileges and
 *	  the objects that depend on it.
 *	- PUBLIC may execute a new function until its section revokes that.
 *
 * There is one section per subject, in alphabetical order, with its objects, comments and privileges.
 */
\echo Use "ALTER EXTENSION pg_quorum UPDATE TO '1.2'" to load this file. \quit

/* ---- adoption ---- */

CREATE TABLE quorum.adoption
(
	after_index	 bigint NOT NULL
);
INSERT INTO quorum.adoption VALUES (0);
-- With a publication FOR ALL TABLES, the server refuses to update a table that has no replica identity.
ALTER TABLE quorum.adoption REPLICA IDENTITY FULL;
COMMENT ON TABLE quorum.adoption
	IS 'internal: one row, which tells a joining node whether it can catch up from the log';
COMMENT ON COLUMN quorum.adoption.after_index
	IS 'the log entry of the last adoption comes after this index; 0 if there was none';

CREATE PROCEDURE quorum.adopt_database()
	AS 'MODULE_PATHNAME', 'quorum_adopt_database' LANGUAGE C;
COMMENT ON PROCEDURE quorum.adopt_database()
	IS 'replicates the database of a cluster of one, with short locks; can be called again';

CREATE FUNCTION quorum.adoption_check(OUT severity text, OUT object text, OUT problem text,
									  OUT remedy text)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_adoption_check' LANGUAGE C VOLATILE ROWS 10;
COMMENT ON FUNCTION quorum.adoption_check()
	IS 'what would stand in the way of replicating the database, and what would stay local';

REVOKE ALL ON quorum.adoption FROM PUBLIC;
GRANT SELECT ON quorum.adoption TO quorum_admin;
REVOKE ALL ON ROUTINE quorum.adopt_database(), quorum.adoption_check() FROM PUBLIC;
GRANT EXECUTE ON ROUTINE quorum.adopt_database(), quorum.adoption_check() TO quorum_admin;

/* ---- backups ---- */

CREATE TABLE quorum.write_mode
(
	writes		 text
);
INSERT INTO quorum.write_mode SELECT writes FROM quorum.status;
ALTER TABLE quorum.write_mode REPLICA IDENTITY FULL;
REVOKE ALL ON quorum.write_mode FROM PUBLIC;
COMMENT ON TABLE quorum.write_mode
	IS 'internal: one row, from which create_cluster_from_backup() restores the write mode';
COMMENT ON COLUMN quorum.write_mode.writes IS 'leader or any; NULL if it is not known';

CREATE OR REPLACE FUNCTION quorum.create_cluster_from_backup(node_name text, conninfo text,
															 writes text DEFAULT 'unchanged')
	RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_create_cluster_from_backup' LANGUAGE C VOLATILE STRICT;

/* ---- clones ---- */

CREATE FUNCTION quorum.hold_log(node_name text, timeout interval DEFAULT '1 day') RETURNS bigint
	AS 'MODULE_PATHNAME', 'quorum_hold_log' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.hold_log(text, interval)
	IS 'keeps the log for a physical copy that will join under this name; returns the first index kept';

CREATE FUNCTION quorum.release_log(node_name text) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_release_log' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.release_log(text) IS 'stops keeping the log for this node';

CREATE FUNCTION quorum.request_log_hold(node_name text, microseconds bigint) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_request_log_hold' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.request_log_hold(text, bigint)
	IS 'internal: another node calls it on the leader, which holds the log, or releases it for 0';

CREATE FUNCTION quorum.node_log_holds(OUT node_name text, OUT state text, OUT is_member bool,
									  OUT from_index bigint, OUT expires_at timestamptz,
									  OUT retained_bytes bigint)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_node_log_holds' LANGUAGE C VOLATILE ROWS 1;
COMMENT ON FUNCTION quorum.node_log_holds() IS 'internal: beneath the view quorum.log_holds';

CREATE VIEW quorum.log_holds AS SELECT * FROM quorum.node_log_holds();
GRANT SELECT ON quorum.log_holds TO PUBLIC;
COMMENT ON VIEW quorum.log_holds IS 'the nodes being cloned or copied for which the log is kept';
COMMENT ON COLUMN quorum.log_holds.node_name IS 'the name under which the node joins';
COMMENT ON COLUMN quorum.log_holds.state IS 'active; or expired or too large, which keep nothing';
COMMENT ON COLUMN quorum.log_holds.is_member
	IS 'the node has joined and is catching up; false while the hold waits for a physical copy';
COMMENT ON COLUMN quorum.log_holds.from_index IS 'the first log index that is kept';
COMMENT ON COLUMN quorum.log_holds.expires_at IS 'when the hold ends unless it is renewed';
COMMENT ON COLUMN quorum.log_holds.retained_bytes
	IS 'how much of this node''s journal it keeps; limited by quorum.log_hold_size';

CREATE FUNCTION quorum.log_lineage(copy_position bigint, OUT cluster_id bigint, OUT branch bigint,
								   OUT copy_index bigint, OUT first_held_index bigint,
								   OUT chosen_index bigint, OUT node_id bigint)
	AS 'MODULE_PATHNAME', 'quorum_log_lineage' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.log_lineage(bigint)
	IS 'internal: tells a physical copy whether it can follow this node''s log';

CREATE TABLE quorum.lineage
(
	cluster_id	 bigint,
	branch		 bigint,
	node_id		 bigint,
	start_ids	 uuid[] NOT NULL DEFAULT ARRAY[pg_catalog.gen_random_uuid()],
	start_indexes bigint[] NOT NULL DEFAULT '{0}'
);
INSERT INTO quorum.lineage SELECT cluster_id, branch, node_id FROM quorum.log_lineage(0);
ALTER TABLE quorum.lineage REPLICA IDENTITY FULL;
REVOKE ALL ON quorum.lineage FROM PUBLIC;
GRANT SELECT ON quorum.lineage TO quorum_admin;
COMMENT ON TABLE quorum.lineage IS 'internal: one row, which tells a physical copy where it is from';
COMMENT ON COLUMN quorum.lineage.cluster_id IS 'the cluster; NULL if it is not known';
COMMENT ON COLUMN quorum.lineage.branch IS 'the random number of its generation; 0 for the first';
COMMENT ON COLUMN quorum.lineage.node_id IS 'the node';
COMMENT ON COLUMN quorum.lineage.start_ids IS 'a random ID for each recent start of the server, the latest first';
COMMENT ON COLUMN quorum.lineage.start_indexes IS 'the highest log index that the tables had at each of those starts';

REVOKE ALL ON FUNCTION quorum.hold_log(text, interval), quorum.release_log(text),
	quorum.request_log_hold(text, bigint), quorum.log_lineage(bigint) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.hold_log(text, interval), quorum.release_log(text),
	quorum.log_lineage(bigint), quorum.log_state(bigint) TO quorum_admin;
GRANT EXECUTE ON FUNCTION quorum.request_log_hold(text, bigint) TO quorum_peer;

/* ---- definitions ---- */

CREATE FUNCTION quorum.definition_lines(schema_name name DEFAULT '', relation_name name DEFAULT '',
										after_index bigint DEFAULT 0,
										OUT object text, OUT property text, OUT value text,
										OUT kind "char", OUT is_optional bool)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_definition_lines' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.definition_lines(name, name, bigint)
	IS 'internal: this node''s replicated definitions, in the form in which nodes compare them';

CREATE FUNCTION quorum.verify_schema(OUT node_name text, OUT outcome text, OUT object text,
									 OUT property text, OUT value_here text, OUT value_there text)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_verify_schema' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.verify_schema()
	IS 'compares the definitions of all replicated objects with those on each other node';

REVOKE ALL ON FUNCTION quorum.definition_lines(name, name, bigint), quorum.verify_schema() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.definition_lines(name, name, bigint) TO quorum_admin, quorum_peer;
GRANT EXECUTE ON FUNCTION quorum.verify_schema() TO quorum_admin;

/* ---- flow control ---- */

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

CREATE OR REPLACE VIEW quorum.nodes AS
	SELECT node_name, conninfo, is_voter, as_voter, is_leader, reachable, accepted_index,
		   applied_index, lag_entries, last_contact, round_trip, link_state, link_kind, link_error,
		   link_since, newest_log_format, role, trouble, last_error, stopped_at_index, blocked_by,
		   lag_time, journal_sync_time, leader_priority, version, server_version, reported_at,
		   apply_backlog, joining, join_progress, cluster_slots
	FROM quorum.node_members_1_2();
COMMENT ON COLUMN quorum.nodes.apply_backlog
	IS 'estimated time that it needs to apply what is committed; NULL while it makes no progress';
COMMENT ON COLUMN quorum.nodes.joining
	IS 'it reports that it has joined, and is still copying the tables or catching up';
COMMENT ON COLUMN quorum.nodes.join_progress IS 'what a joining node is doing, and how far it has got';
COMMENT ON COLUMN quorum.nodes.cluster_slots
	IS 'its setting quorum.cluster_slots, which should be the same on all nodes with tables';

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

CREATE OR REPLACE VIEW quorum.stats AS
	SELECT transactions_committed, transactions_rejected, transactions_refused,
		   transactions_abandoned, average_commit_wait, bytes_proposed, entries_applied,
		   rows_applied, apply_transactions, blockers_aborted, linearizable_reads, read_rounds,
		   elections_started, ballots_won, journal_bytes, journal_syncs, frames_sent,
		   frames_received, first_held_index, log_state_index, queue_wait_time, quorum_wait_time,
		   turn_wait_time, journal_sync_time, stats_reset, transactions_throttled,
		   throttle_wait_time
	FROM quorum.node_counters_1_2();
COMMENT ON COLUMN quorum.stats.transactions_throttled
	IS 'transactions whose COMMIT flow control has delayed (quorum.max_apply_lag)';
COMMENT ON COLUMN quorum.stats.throttle_wait_time IS 'time by which it has delayed them';

/* ---- publications ---- */

-- One for PostgreSQL 15 and one for later versions, so that pg_upgrade need not change them.
CREATE FUNCTION quorum.publication_tables(pubname text,
		OUT relid oid, OUT attrs int2vector, OUT qual pg_node_tree)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_publication_tables' LANGUAGE C STABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.publication_tables(VARIADIC pubname text[],
		OUT pubid oid, OUT relid oid, OUT attrs int2vector, OUT qual pg_node_tree)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_publication_tables' LANGUAGE C STABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.publication_tables(text)
	IS 'internal: replaces pg_get_publication_tables(), and omits the tables of pg_quorum';
COMMENT ON FUNCTION quorum.publication_tables(text[])
	IS 'internal: the same for PostgreSQL 16 and later';
GRANT EXECUTE ON FUNCTION quorum.publication_tables(text), quorum.publication_tables(text[]) TO PUBLIC;

/* ---- resync ---- */

CREATE FUNCTION quorum.resync(donor text DEFAULT NULL, drop_local_objects bool DEFAULT false)
	RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_resync' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.resync(text, bool)
	IS 'replaces this node''s replicated definitions and rows with those of another node';
REVOKE ALL ON FUNCTION quorum.resync(text, bool) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.resync(text, bool) TO quorum_admin;

CREATE PROCEDURE quorum.send_view(view oid)
	AS 'MODULE_PATHNAME', 'quorum_send_view' LANGUAGE C;
COMMENT ON PROCEDURE quorum.send_view(oid)
	IS 'internal: after send_tables() in the same transaction: the rows of a materialized view';
REVOKE ALL ON PROCEDURE quorum.send_view(oid) FROM PUBLIC;
GRANT EXECUTE ON PROCEDURE quorum.send_view(oid) TO quorum_peer;

/* ---- large objects ---- */

CREATE PROCEDURE quorum.send_large_objects()
	AS 'MODULE_PATHNAME', 'quorum_send_large_objects' LANGUAGE C;
COMMENT ON PROCEDURE quorum.send_large_objects()
	IS 'internal: after send_tables() in the same transaction: all large objects';
REVOKE ALL ON PROCEDURE quorum.send_large_objects() FROM PUBLIC;
GRANT EXECUTE ON PROCEDURE quorum.send_large_objects() TO quorum_peer;

CREATE FUNCTION quorum.large_object_checksum(object oid) RETURNS text
	AS 'MODULE_PATHNAME', 'quorum_large_object_checksum' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.large_object_checksum(oid)
	IS 'internal: a checksum of a large object on this node, or null if it does not exist';
REVOKE ALL ON FUNCTION quorum.large_object_checksum(oid) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.large_object_checksum(oid) TO quorum_peer;

/* ---- slots ---- */

/* If another node was updated first and has a slot, the tables have come through the log already. */
DO $$
BEGIN
	IF pg_catalog.to_regclass('quorum.slot') IS NOT NULL THEN
		ALTER EXTENSION pg_quorum ADD TABLE quorum.slot;
		ALTER EXTENSION pg_quorum ADD TABLE quorum.node_slot;
		RETURN;
	END IF;
	CREATE TABLE quorum.slot
	(
		slot_name		text COLLATE "C" PRIMARY KEY,
		plugin			text NOT NULL,
		slot_id			bigint NOT NULL,
		lineage			bigint NOT NULL,
		confirmed_index bigint NOT NULL,
		confirmed_at	timestamptz NOT NULL
	);
	CREATE TABLE quorum.node_slot
	(
		node_id			int,
		slot_name		text COLLATE "C",
		lineage			bigint NOT NULL,
		kind			"char",
		plugin			text NOT NULL,
		active			bool NOT NULL,
		first_index		bigint NOT NULL,
		retained_bytes	bigint NOT NULL,
		problem			text,
		reported_at		timestamptz NOT NULL,
		PRIMARY KEY (node_id, slot_name, kind)
	);
END
$$;
COMMENT ON TABLE quorum.slot IS 'internal: the cluster slots; see the view quorum.slots';
COMMENT ON COLUMN quorum.slot.slot_name IS 'name of the slot';
COMMENT ON COLUMN quorum.slot.plugin IS 'its output plugin';
COMMENT ON COLUMN quorum.slot.slot_id IS 'random number that tells it from an earlier slot of its name';
COMMENT ON COLUMN quorum.slot.lineage IS 'identifies the cluster and generation that it was created in';
COMMENT ON COLUMN quorum.slot.confirmed_index IS 'log index up to which its consumer has confirmed';
COMMENT ON COLUMN quorum.slot.confirmed_at IS 'when that index was recorded';
COMMENT ON TABLE quorum.node_slot IS 'internal: each node''s last report on its logical slots';
COMMENT ON COLUMN quorum.node_slot.node_id IS 'number of the node';
COMMENT ON COLUMN quorum.node_slot.slot_name IS 'name of the slot';
COMMENT ON COLUMN quorum.node_slot.lineage IS 'identifies the cluster and generation of the node';
COMMENT ON COLUMN quorum.node_slot.kind IS 'a: the anchor; c: copy of a cluster slot; l: local slot';
COMMENT ON COLUMN quorum.node_slot.plugin IS 'its output plugin';
COMMENT ON COLUMN quorum.node_slot.active IS 'a process was using the slot';
COMMENT ON COLUMN quorum.node_slot.first_index IS 'of the anchor: the lowest position that can be served';
COMMENT ON COLUMN quorum.node_slot.retained_bytes IS 'WAL that the node keeps for the slot';
COMMENT ON COLUMN quorum.node_slot.problem IS 'why the slot cannot be used there; NULL if it can';
COMMENT ON COLUMN quorum.node_slot.reported_at IS 'when the report was recorded';

CREATE FUNCTION quorum.record_slots(report jsonb) RETURNS void
	LANGUAGE plpgsql VOLATILE STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	reporter int := report->>'node_id';
	own_lineage bigint := report->>'lineage';
BEGIN
	/* The first report only has the tables replicated.  Its node sends it again. */
	IF NOT EXISTS (SELECT FROM quorum.replicated_table WHERE relation = 'quorum.slot'::regclass) THEN
		LOCK TABLE quorum.slot IN SHARE ROW EXCLUSIVE MODE;
		PERFORM quorum.replicate(t) FROM unnest('{quorum.slot, quorum.node_slot}'::regclass[]) AS t
		WHERE t NOT IN (SELECT relation FROM quorum.replicated_table);
		RETURN;
	END IF;

	DELETE FROM quorum.slot
	WHERE slot_id IN (SELECT jsonb_array_elements_text(report->'dropped')::bigint);
	INSERT INTO quorum.slot
		SELECT slot_name, plugin, slot_id, own_lineage, confirmed_index, now()
		FROM jsonb_populate_recordset(NULL::quorum.slot, report->'created')
		ON CONFLICT DO NOTHING;
	UPDATE quorum.slot AS s SET confirmed_index = r.confirmed_index, confirmed_at = now()
	FROM jsonb_populate_recordset(NULL::quorum.slot, report->'advanced') AS r
	WHERE s.slot_id = r.slot_id AND s.confirmed_index < r.confirmed_index;

	DELETE FROM quorum.node_slot
	WHERE node_id = reporter OR lineage <> own_lineage
		OR node_id NOT IN (SELECT m.node_id FROM quorum.node_members_1_2() AS m);
	INSERT INTO quorum.node_slot
		SELECT reporter, slot_name, own_lineage, kind, plugin, active, first_index, retained_bytes,
			   problem, now()
		FROM jsonb_populate_recordset(NULL::quorum.node_slot, report->'node_slots');
END
$$;
COMMENT ON FUNCTION quorum.record_slots(jsonb)
	IS 'internal: each node calls it on the leader, which records the state of that node''s slots';

CREATE FUNCTION quorum.drop_slot(slot_name text) RETURNS void
	LANGUAGE plpgsql VOLATILE STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	is_cluster_slot bool;
BEGIN
	DELETE FROM quorum.slot AS s WHERE s.slot_name = drop_slot.slot_name;
	is_cluster_slot := FOUND;
	DELETE FROM quorum.node_slot AS s WHERE s.slot_name = drop_slot.slot_name AND s.kind = 'l';
	IF NOT FOUND AND NOT is_cluster_slot THEN
		RAISE undefined_object USING
			MESSAGE = format('replication slot "%s" is neither a cluster slot nor a listed local slot', slot_name),
			HINT = 'See quorum.slots.';
	END IF;
END
$$;
COMMENT ON FUNCTION quorum.drop_slot(text)
	IS 'drops a cluster slot on all nodes, and unlists local slots of that name until their nodes report again';

CREATE FUNCTION quorum.node_slots(OUT slot_name text, OUT kind text, OUT node_name text,
								  OUT plugin text, OUT active bool, OUT confirmed_index bigint,
								  OUT lag_entries bigint, OUT confirmed_at timestamptz,
								  OUT retained_bytes bigint, OUT can_serve bool, OUT problem text,
								  OUT reported_at timestamptz)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_node_slots' LANGUAGE C VOLATILE ROWS 10;
COMMENT ON FUNCTION quorum.node_slots() IS 'internal: beneath the view quorum.slots';

CREATE VIEW quorum.slots AS SELECT * FROM quorum.node_slots();
COMMENT ON VIEW quorum.slots IS 'the logical replication slots of this database, per slot and node';
COMMENT ON COLUMN quorum.slots.slot_name IS 'name of the slot';
COMMENT ON COLUMN quorum.slots.kind IS 'cluster; local; or anchor, which retains WAL for all cluster slots';
COMMENT ON COLUMN quorum.slots.node_name IS 'the node that this row describes';
COMMENT ON COLUMN quorum.slots.plugin IS 'the output plugin';
COMMENT ON COLUMN quorum.slots.active IS 'the slot is in use on that node';
COMMENT ON COLUMN quorum.slots.confirmed_index IS 'of a cluster slot: log index that its consumer has confirmed';
COMMENT ON COLUMN quorum.slots.lag_entries IS 'of a cluster slot: log entries after that index';
COMMENT ON COLUMN quorum.slots.confirmed_at IS 'of a cluster slot: when that index last grew';
COMMENT ON COLUMN quorum.slots.retained_bytes IS 'WAL that the node keeps for the slot';
COMMENT ON COLUMN quorum.slots.can_serve IS 'the consumer can continue on that node';
COMMENT ON COLUMN quorum.slots.problem IS 'why it cannot';
COMMENT ON COLUMN quorum.slots.reported_at IS 'when the node last reported on the slot';

CREATE FUNCTION quorum.wal_free_bytes() RETURNS bigint
	AS 'MODULE_PATHNAME', 'quorum_wal_free_bytes' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.wal_free_bytes() IS 'free space on the file system of this node''s WAL';

REVOKE ALL ON quorum.slot, quorum.node_slot FROM PUBLIC;
GRANT SELECT ON quorum.slots TO PUBLIC;
REVOKE ALL ON FUNCTION quorum.record_slots(jsonb), quorum.drop_slot(text), quorum.wal_free_bytes()
	FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.record_slots(jsonb) TO quorum_peer;
GRANT EXECUTE ON FUNCTION quorum.drop_slot(text) TO quorum_admin;
GRANT EXECUTE ON FUNCTION quorum.wal_free_bytes() TO quorum_admin, pg_monitor;

/* ---- status ---- */

CREATE FUNCTION quorum.node_status_1_2(OUT node_name text, OUT role text, OUT leader_name text,
									   OUT ballot text, OUT has_quorum bool, OUT voters int,
									   OUT voters_reachable int, OUT quorum_size int,
									   OUT chosen_index bigint, OUT applied_index bigint,
									   OUT last_error text, OUT log_format int, OUT writes text,
									   OUT no_quorum_since timestamptz, OUT worker_seen_at timestamptz,
									   OUT resync_status text, OUT failover_problem text, OUT xid_lag bigint,
									   OUT throttled_by text, OUT write_limit bigint)
	AS 'MODULE_PATHNAME', 'quorum_node_status_1_2' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.node_status_1_2() IS 'internal: beneath the view quorum.status';

CREATE OR REPLACE VIEW quorum.status AS
	SELECT node_name, role, leader_name, ballot, has_quorum, voters, voters_reachable, quorum_size,
		   chosen_index, applied_index, last_error, log_format, writes, no_quorum_since, worker_seen_at,
		   resync_status, failover_problem, xid_lag, throttled_by, write_limit
	FROM quorum.node_status_1_2();
COMMENT ON COLUMN quorum.status.resync_status
	IS 'while apply fails: when this node will resynchronize by itself, or why it will not';
COMMENT ON COLUMN quorum.status.failover_problem
	IS 'on the leader: why no replica can take over; NULL if one can';
COMMENT ON COLUMN quorum.status.xid_lag
	IS 'how many transaction IDs this node has yet to skip to catch up with the cluster';
COMMENT ON COLUMN quorum.status.throttled_by
	IS 'while flow control delays commits on this node: the fastest replica, which sets the limit';
COMMENT ON COLUMN quorum.status.write_limit IS 'that limit, in bytes of log per second';

/* ---- subscriptions ---- */

/*
 * These two are replicated with the first subscription, so they may have come through the log already.
 * Row-level security without a policy also keeps out pg_read_all_data and pg_write_all_data.
 */
DO $$
BEGIN
	IF pg_catalog.to_regclass('quorum.subscription') IS NOT NULL THEN
		ALTER EXTENSION pg_quorum ADD TABLE quorum.subscription;
		ALTER EXTENSION pg_quorum ADD TABLE quorum.subscription_progress;
		RETURN;
	END IF;
	CREATE TABLE quorum.subscription
	(
		id			 uuid PRIMARY KEY,
		name		 name NOT NULL UNIQUE,
		owner		 name,
		owner_is_superuser bool,
		enabled		 bool,
		conninfo	 text COLLATE "C",
		slot_name	 name,
		publications text[] COLLATE "C",
		options		 text COLLATE "C",
		skip_lsn	 pg_lsn,
		comment		 text COLLATE "C",
		node_name	 text,
		lineage		 text,
		last_error	 text
	);
	CREATE TABLE quorum.subscription_progress
	(
		id			 uuid,
		schema_name	 name,
		table_name	 name,
		state		 "char",
		lsn			 pg_lsn NOT NULL,
		sync_slot	 name,
		PRIMARY KEY (id, schema_name, table_name)
	);
	ALTER TABLE quorum.subscription ENABLE ROW LEVEL SECURITY;
	ALTER TABLE quorum.subscription_progress ENABLE ROW LEVEL SECURITY;
END
$$;
COMMENT ON TABLE quorum.subscription
	IS 'internal: subscriptions that follow the leader; see the view quorum.subscriptions';
COMMENT ON COLUMN quorum.subscription.id IS 'identifies it on all nodes, whatever its name';
COMMENT ON COLUMN quorum.subscription.name IS 'as in pg_subscription';
COMMENT ON COLUMN quorum.subscription.owner IS 'name of its owner';
COMMENT ON COLUMN quorum.subscription.owner_is_superuser IS 'if false, it never runs as a superuser';
COMMENT ON COLUMN quorum.subscription.enabled IS 'as in pg_subscription';
COMMENT ON COLUMN quorum.subscription.conninfo IS 'as in pg_subscription; may contain a password';
COMMENT ON COLUMN quorum.subscription.slot_name IS 'as in pg_subscription';
COMMENT ON COLUMN quorum.subscription.publications IS 'as in pg_subscription';
COMMENT ON COLUMN quorum.subscription.options IS 'its other options, as in CREATE SUBSCRIPTION';
COMMENT ON COLUMN quorum.subscription.skip_lsn IS 'as in pg_subscription';
COMMENT ON COLUMN quorum.subscription.comment IS 'from COMMENT ON SUBSCRIPTION';
COMMENT ON COLUMN quorum.subscription.node_name IS 'the node that took it over last';
COMMENT ON COLUMN quorum.subscription.lineage IS 'the cluster and generation in which that happened';
COMMENT ON COLUMN quorum.subscription.last_error IS 'why it does not run on the leader';
COMMENT ON TABLE quorum.subscription_progress
	IS 'internal: one row for each subscription that follows the leader, and one for each of its tables';
COMMENT ON COLUMN quorum.subscription_progress.id IS 'the subscription';
COMMENT ON COLUMN quorum.subscription_progress.schema_name IS 'empty for the subscription itself';
COMMENT ON COLUMN quorum.subscription_progress.table_name IS 'empty for the subscription itself';
COMMENT ON COLUMN quorum.subscription_progress.state IS 'as in pg_subscription_rel';
COMMENT ON COLUMN quorum.subscription_progress.lsn IS 'the publisher''s LSN that has been reached';
COMMENT ON COLUMN quorum.subscription_progress.sync_slot IS 'the table sync''s slot on the publisher';

CREATE TABLE quorum.subscription_copy
(
	subid		 oid PRIMARY KEY,
	id			 uuid NOT NULL UNIQUE,
	term		 bigint NOT NULL
);
ALTER TABLE quorum.subscription_copy ENABLE ROW LEVEL SECURITY;
COMMENT ON TABLE quorum.subscription_copy
	IS 'internal: which entries of this node''s pg_subscription stand for rows of quorum.subscription';
COMMENT ON COLUMN quorum.subscription_copy.subid IS 'OID in pg_subscription';
COMMENT ON COLUMN quorum.subscription_copy.id IS 'key of quorum.subscription';
COMMENT ON COLUMN quorum.subscription_copy.term IS 'the leader term for which it is valid; -1: multi-primary mode';

CREATE VIEW quorum.subscriptions AS
	SELECT s.name, s.owner, s.enabled, s.node_name, s.publications, s.slot_name,
		   p.applied_lsn, p.tables, p.tables_syncing, s.last_error
	FROM quorum.subscription AS s,
		 LATERAL (SELECT (array_agg(lsn) FILTER (WHERE state IS NULL))[1] AS applied_lsn,
						 count(state) AS tables, count(*) FILTER (WHERE state <> 'r') AS tables_syncing
				  FROM quorum.subscription_progress WHERE id = s.id) AS p;
COMMENT ON VIEW quorum.subscriptions IS 'the subscriptions that follow the leader; the same on all nodes';
COMMENT ON COLUMN quorum.subscriptions.name IS 'name of the subscription';
COMMENT ON COLUMN quorum.subscriptions.owner IS 'name of its owner';
COMMENT ON COLUMN quorum.subscriptions.enabled IS 'whether it is to run';
COMMENT ON COLUMN quorum.subscriptions.node_name IS 'the node that took it over last';
COMMENT ON COLUMN quorum.subscriptions.publications IS 'the publications that it reads';
COMMENT ON COLUMN quorum.subscriptions.slot_name IS 'its replication slot on the publisher';
COMMENT ON COLUMN quorum.subscriptions.applied_lsn IS 'the publisher''s LSN of the last transaction applied';
COMMENT ON COLUMN quorum.subscriptions.tables IS 'how many tables it writes';
COMMENT ON COLUMN quorum.subscriptions.tables_syncing IS 'how many of them have not finished their initial sync';
COMMENT ON COLUMN quorum.subscriptions.last_error IS 'why the leader could not take it over, or has disabled it';

REVOKE ALL ON quorum.subscription, quorum.subscription_progress, quorum.subscription_copy,
	quorum.subscriptions FROM PUBLIC;
GRANT SELECT ON quorum.subscriptions TO quorum_admin, pg_monitor;

/* ---- voters ---- */

CREATE FUNCTION quorum.promote_nodes(VARIADIC names text[]) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_promote_nodes' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.promote_nodes(text[])
	IS 'makes these learners voters, if all of them have caught up; one voter becomes three in one step';

CREATE FUNCTION quorum.demote_node(node_name text) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_demote_node' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.demote_node(text)
	IS 'makes a voter a learner, after a switchover if it is the leader';

CREATE FUNCTION quorum.request_voters(node_ids int[], vote bool) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_request_voters' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.request_voters(int[], bool)
	IS 'internal: another node calls it on the leader, which promotes or demotes these members';

CREATE FUNCTION quorum.join_as_witness(node_name text, conninfo text, via text, as_voter bool) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_join_as_witness' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.join_as_witness(text, text, text, bool)
	IS 'makes this instance a witness; without as_voter, it votes only after promote_nodes()';

CREATE FUNCTION quorum.request_witness(node_name text, conninfo text, instance_id text, as_voter bool,
	OUT cluster_id text, OUT node_id int, OUT config_slot bigint, OUT config bytea)
	AS 'MODULE_PATHNAME', 'quorum_request_witness' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.request_witness(text, text, text, bool)
	IS 'internal: a joining instance calls it on the leader, which adds it to the cluster as a witness';

REVOKE ALL ON FUNCTION quorum.promote_nodes(text[]), quorum.demote_node(text),
	quorum.request_voters(int[], bool), quorum.join_as_witness(text, text, text, bool),
	quorum.request_witness(text, text, text, bool) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.promote_nodes(text[]), quorum.demote_node(text),
	quorum.request_voters(int[], bool), quorum.join_as_witness(text, text, text, bool),
	quorum.request_witness(text, text, text, bool) TO quorum_admin;
GRANT EXECUTE ON FUNCTION quorum.request_voters(int[], bool) TO quorum_peer;

/* ---- whole database ---- */

/* No default: the released function without arguments stays, with the privileges granted on it. */
CREATE FUNCTION quorum.replicate_database(discard bool) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_replicate_database' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.replicate_database(bool)
	IS 'as replicate_database(); with true, also where other nodes lose large objects or rows of extensions by it';

CREATE FUNCTION quorum.row_hashes(relation oid) RETURNS SETOF bigint
	AS 'MODULE_PATHNAME', 'quorum_row_hashes' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.row_hashes(oid) IS 'internal: the sorted hashes of the rows of an extension''s table';

/* These two need no privilege of their own: SECURITY LABEL requires ownership of the table. */
CREATE FUNCTION quorum.keep_rows_local(relation regclass) RETURNS void
	LANGUAGE plpgsql VOLATILE STRICT SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	EXECUTE format('SECURITY LABEL FOR pg_quorum_cluster ON TABLE %s IS %L', relation, 'local rows');
END
$$;
COMMENT ON FUNCTION quorum.keep_rows_local(regclass)
	IS 'from now on each node has its own rows in this table; its definition is still replicated';

CREATE FUNCTION quorum.replicate_rows(relation regclass) RETURNS void
	LANGUAGE plpgsql VOLATILE STRICT SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	EXECUTE format('SECURITY LABEL FOR pg_quorum_cluster ON TABLE %s IS NULL', relation);
END
$$;
COMMENT ON FUNCTION quorum.replicate_rows(regclass)
	IS 'undoes keep_rows_local(): this node''s rows replace those of all other nodes';

CREATE FUNCTION quorum.node_capture(OUT state text, OUT warnings bigint)
	AS 'MODULE_PATHNAME', 'quorum_node_capture' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.node_capture() IS 'internal: beneath the view quorum.capture_status';

CREATE VIEW quorum.capture_status AS SELECT state, warnings FROM quorum.node_capture();
COMMENT ON VIEW quorum.capture_status IS 'whether the whole database is replicated, in one row';
COMMENT ON COLUMN quorum.capture_status.state
	IS 'complete; incomplete: replicated as in version 1.1, until replicate_database() is called again; adopting: adopt_database() has not finished; off: the database is not replicated as a whole';
COMMENT ON COLUMN quorum.capture_status.warnings
	IS 'changes that stayed on this node with a warning, since the server started';

CREATE VIEW quorum.unreplicated_objects AS
	WITH capture AS (SELECT state FROM quorum.capture_status),
	declared AS (
		SELECT classoid, objoid FROM pg_seclabel WHERE provider = 'pg_quorum'
		UNION ALL
		SELECT classoid, objoid FROM pg_shseclabel WHERE provider = 'pg_quorum'),
	schemas AS (
		SELECT n.tableoid AS classoid, n.oid,
			   (n.tableoid, n.oid) IN (TABLE declared) AS is_declared,
			   EXISTS (SELECT FROM quorum.replicated_schema WHERE schema_name IN (n.nspname, '')) AS is_replicated
		FROM pg_namespace AS n
		WHERE n.nspname !~ '^pg_' AND n.nspname NOT IN ('information_schema', 'quorum')),
	/* A table is listed unless it is known to be replicated, so that no reason can be forgotten. */
	tables AS (
		SELECT c.tableoid AS classoid, c.oid, c.relpersistence, s.is_declared,
			   s.is_replicated AND NOT s.is_declared AS is_shared
		FROM pg_class AS c JOIN schemas AS s ON s.oid = c.relnamespace
		WHERE (c.relkind = 'r' OR (c.relkind = 'm' AND (s.is_declared OR NOT s.is_replicated)))
			AND (c.tableoid, c.oid) NOT IN (TABLE declared)
			AND c.oid NOT IN (SELECT relation::oid FROM quorum.replicated_table WHERE state = 'a')),
	objects (classid, objid, rows_only, reason) AS (
		SELECT classoid, objoid, false, 'declared local' FROM declared
		UNION ALL
		SELECT classoid, oid, false, 'the schema is not replicated'
		FROM schemas WHERE NOT is_replicated AND NOT is_declared
		UNION ALL
		SELECT classoid, oid, is_shared,
			   CASE WHEN is_declared THEN 'the schema is local'
					WHEN NOT is_shared THEN 'the schema is not replicated'
					WHEN oid IN (SELECT objoid FROM pg_seclabel
								 WHERE provider = 'pg_quorum_cluster' AND label = 'local rows')
						THEN 'keep_rows_local() was called'
					WHEN relpersistence = 'u' THEN 'unlogged'
					WHEN (classoid, oid) IN (SELECT classid, objid FROM pg_depend WHERE deptype = 'e')
						THEN 'tables of extensions are replicated only with complete capture'
					ELSE 'the rows are not replicated' END
		FROM tables
		UNION ALL
		SELECT d.tableoid, d.oid, false,
			   CASE WHEN d.datname <> current_database() THEN 'another database'
					WHEN state IN ('off', 'adopting') THEN 'not replicated as a whole: roles, extensions and settings are local'
					ELSE 'capture is incomplete: call replicate_database() again' END
		FROM pg_database AS d, capture
		WHERE CASE WHEN d.datname = current_database() THEN state <> 'complete'
				   ELSE d.datname NOT IN ('template0', 'template1') END
		UNION ALL
		SELECT r.tableoid, r.oid, false, 'the database is not replicated'
		FROM pg_authid AS r, capture
		WHERE state IN ('off', 'adopting') AND r.oid >= 16384 AND (r.tableoid, r.oid) NOT IN (TABLE declared)
			AND r.rolname NOT IN ('quorum_admin', 'quorum_client', 'quorum_nobody', 'quorum_peer', 'quorum_writer')
		UNION ALL
		SELECT tableoid, oid, false, 'each server has its own' FROM pg_tablespace WHERE oid >= 16384
		UNION ALL
		SELECT tableoid, oid, false, 'each server has its own' FROM pg_subscription
		WHERE oid NOT IN (SELECT subid FROM quorum.subscription_copy))
	SELECT i.type AS kind, i.identity AS object, o.reason, o.rows_only, o.classid, o.objid
	FROM objects AS o, pg_identify_object(o.classid, o.objid, 0) AS i
	UNION ALL
	SELECT 'large objects', count(*) || ' on this node', 'replicated only with complete capture',
		   false, 'pg_largeobject'::regclass::oid, NULL
	FROM pg_largeobject_metadata WHERE (TABLE capture) <> 'complete' HAVING count(*) > 0
	UNION ALL
	SELECT 'replication slot', slot_name, 'each server has its own', false, NULL, NULL
	FROM pg_replication_slots
	WHERE NOT temporary AND slot_name <> 'pg_quorum_anchor'
		AND (confirmed_flush_lsn >= '40000000/0') IS NOT TRUE	/* the position of a cluster slot */
	UNION ALL
	SELECT 'prepared transaction', gid, 'each server has its own', false, NULL, NULL
	FROM pg_prepared_xacts;
COMMENT ON VIEW quorum.unreplicated_objects IS 'what this node has that a failover would leave behind';
COMMENT ON COLUMN quorum.unreplicated_objects.kind IS 'table, index, schema, role, database, replication slot and so on';
COMMENT ON COLUMN quorum.unreplicated_objects.object IS 'its qualified name';
COMMENT ON COLUMN quorum.unreplicated_objects.reason IS 'why it is not replicated';
COMMENT ON COLUMN quorum.unreplicated_objects.rows_only IS 'true: all nodes have the table, each with its own rows';
COMMENT ON COLUMN quorum.unreplicated_objects.classid IS 'OID of the catalog that holds the object, if any';
COMMENT ON COLUMN quorum.unreplicated_objects.objid IS 'OID of the object on this node, if any';

REVOKE ALL ON FUNCTION quorum.replicate_database(bool), quorum.row_hashes(oid) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.replicate_database(bool) TO quorum_admin;
GRANT EXECUTE ON FUNCTION quorum.row_hashes(oid) TO quorum_peer;
REVOKE ALL ON quorum.capture_status, quorum.unreplicated_objects FROM PUBLIC;
GRANT SELECT ON quorum.capture_status TO PUBLIC;
GRANT SELECT ON quorum.unreplicated_objects TO quorum_admin, pg_monitor;

-- With quorum.cluster_slots, these take the place of pg_logical_emit_message(), and check its privileges.
CREATE FUNCTION quorum.emit_message(transactional bool, prefix text, message text, flush bool DEFAULT false)
	RETURNS pg_lsn AS 'MODULE_PATHNAME', 'quorum_emit_message' LANGUAGE C VOLATILE STRICT;
CREATE FUNCTION quorum.emit_message(transactional bool, prefix text, message bytea, flush bool DEFAULT false)
	RETURNS pg_lsn AS 'MODULE_PATHNAME', 'quorum_emit_message' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.emit_message(bool, text, text, bool)
	IS 'internal: replaces pg_logical_emit_message(), so that all nodes decode the message';
COMMENT ON FUNCTION quorum.emit_message(bool, text, bytea, bool)
	IS 'internal: replaces pg_logical_emit_message(), so that all nodes decode the message';
GRANT EXECUTE ON FUNCTION quorum.emit_message(bool, text, text, bool),
	quorum.emit_message(bool, text, bytea, bool) TO PUBLIC;

-- A session looks up the tables that it uses, instead of reading both lists in full.
CREATE INDEX replicated_table_relation_idx ON quorum.replicated_table (relation);
CREATE INDEX table_health_quarantined_idx ON quorum.table_health (table_id) WHERE quarantined_index IS NOT NULL;
