/*
 * pg_quorum--1.2--1.3.sql
 *	  What extension 1.3 adds to 1.2.  CREATE EXTENSION runs the earlier scripts first, so a new
 *	  installation equals an updated one.  Those scripts are released and must not change.
 *
 * A node's library is replaced before its extension is updated, so the library also serves databases
 * at earlier versions, and other nodes may be at those versions:
 *	- A C function that a released script names keeps its arguments and result columns.  A variant
 *	  with more of them is a new function, with the suffix _1_3.
 *	- A view gets new columns at its end, by CREATE OR REPLACE VIEW, which keeps its privileges and
 *	  the objects that depend on it.
 *	- PUBLIC may execute a new function until its section revokes that.
 *
 * There is one section per subject, in alphabetical order, with its objects, comments and privileges.
 */
\echo Use "ALTER EXTENSION pg_quorum UPDATE TO '1.3'" to load this file. \quit

/* ---- configuration ---- */

CREATE FUNCTION quorum.check_setting(name text, value text) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_check_setting' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.check_setting(text, text)
	IS 'internal: raises an error if the value is invalid on this server, or names a missing library or file';

-- A session cannot see the server's value of a setting that its client, role or database has set.
CREATE FUNCTION quorum.file_settings(OUT name text, OUT setting text) RETURNS SETOF record
	LANGUAGE sql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$
	SELECT DISTINCT ON (lower(f.name)) lower(f.name), f.setting
	FROM pg_file_settings AS f WHERE f.name IS NOT NULL ORDER BY lower(f.name), f.seqno DESC
$$;
COMMENT ON FUNCTION quorum.file_settings()
	IS 'internal: the last value of each setting in this server''s configuration files';

REVOKE ALL ON FUNCTION quorum.check_setting(text, text), quorum.file_settings() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.check_setting(text, text) TO quorum_admin;
GRANT EXECUTE ON FUNCTION quorum.file_settings() TO pg_read_all_settings;

/*
 * The table is replicated with the first change, so it may have come through the log already.
 * Row-level security without a policy also keeps out pg_read_all_data.
 */
DO $$
BEGIN
	IF pg_catalog.to_regclass('quorum.config_item') IS NOT NULL THEN
		ALTER EXTENSION pg_quorum ADD TABLE quorum.config_item;
		RETURN;
	END IF;
	CREATE TABLE quorum.config_item
	(
		kind		text COLLATE "C",
		name		text COLLATE "C",
		value		text COLLATE "C",
		change_id	bigint NOT NULL,
		changed_at	timestamptz NOT NULL,
		PRIMARY KEY (kind, name)
	);
	ALTER TABLE quorum.config_item ENABLE ROW LEVEL SECURITY;
END
$$;
COMMENT ON TABLE quorum.config_item IS 'internal: see the view quorum.configuration';
COMMENT ON COLUMN quorum.config_item.kind IS 'setting or login rule';
COMMENT ON COLUMN quorum.config_item.name IS 'name of the setting or rule';
COMMENT ON COLUMN quorum.config_item.value IS 'NULL if it was removed';
COMMENT ON COLUMN quorum.config_item.change_id IS 'random number that identifies the last change';
COMMENT ON COLUMN quorum.config_item.changed_at IS 'time of the last change';

CREATE VIEW quorum.configuration WITH (security_invoker) AS
	SELECT kind, name, value, changed_at FROM quorum.config_item WHERE value IS NOT NULL;
COMMENT ON VIEW quorum.configuration IS 'the settings and login rules that the cluster gives its data nodes';
COMMENT ON COLUMN quorum.configuration.kind IS 'setting or login rule';
COMMENT ON COLUMN quorum.configuration.name IS 'name of the setting or rule; rules apply in this order';
COMMENT ON COLUMN quorum.configuration.value IS 'the value, or the line of pg_hba.conf';
COMMENT ON COLUMN quorum.configuration.changed_at IS 'time of the last change';

CREATE FUNCTION quorum.set_server_setting(name text, value text) RETURNS bigint
	AS 'MODULE_PATHNAME', 'quorum_set_server_setting' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.set_server_setting(text, text)
	IS 'stores a setting for all data nodes, or resets it with NULL; returns the number of the change';
CREATE FUNCTION quorum.set_login_rule(name text, rule text) RETURNS bigint
	AS 'MODULE_PATHNAME', 'quorum_set_login_rule' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.set_login_rule(text, text)
	IS 'stores a line of pg_hba.conf for all data nodes, or removes it with NULL; returns the number of the change';
CREATE FUNCTION quorum.check_config(kind text, name text, value text) RETURNS boolean
	AS 'MODULE_PATHNAME', 'quorum_check_config' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.check_config(text, text, text)
	IS 'internal: raises an error if this node could not apply that change; false on a witness';
CREATE FUNCTION quorum.request_config(request text) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_request_config' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.request_config(text)
	IS 'internal: stores a change for which a superuser on another node is waiting';

REVOKE ALL ON FUNCTION quorum.set_server_setting(text, text), quorum.set_login_rule(text, text),
	quorum.check_config(text, text, text), quorum.request_config(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.check_config(text, text, text), quorum.request_config(text)
	TO quorum_peer;

/* ---- instance ---- */

CREATE FUNCTION quorum.replicate_instance(discard bool DEFAULT false,
										  OUT database text, OUT replicated bool, OUT problem text)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_replicate_instance' LANGUAGE C VOLATILE ROWS 10;
COMMENT ON FUNCTION quorum.replicate_instance(bool)
	IS 'replicates all databases of the server; with true, also where other nodes lose their own copies by it';
REVOKE ALL ON FUNCTION quorum.replicate_instance(bool) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.replicate_instance(bool) TO quorum_admin;

/* ---- links ---- */

CREATE FUNCTION quorum.try_link(node_name text, conninfo text) RETURNS text
	AS 'MODULE_PATHNAME', 'quorum_try_link' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.try_link(text, text)
	IS 'internal: why this node cannot log in to that node with the connection string; NULL if it can';
REVOKE ALL ON FUNCTION quorum.try_link(text, text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.try_link(text, text) TO quorum_peer;

/* ---- positions of cluster slots ---- */

CREATE FUNCTION quorum.current_position() RETURNS pg_lsn
	AS 'MODULE_PATHNAME', 'quorum_current_position' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.current_position()
	IS 'the counterpart of pg_current_wal_lsn() for cluster slots: a position at or after all acknowledged commits';

CREATE FUNCTION quorum.index_at_position(pg_lsn) RETURNS bigint
	AS 'MODULE_PATHNAME', 'quorum_index_at_position' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.index_at_position(pg_lsn)
	IS 'internal: log index of the last transaction that begins at or before the position';

CREATE FUNCTION quorum.advance_slot(slot_name text, upto_lsn pg_lsn) RETURNS void
	LANGUAGE plpgsql VOLATILE STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	upto_index bigint;
BEGIN
	IF NOT EXISTS (SELECT FROM quorum.slot AS s WHERE s.slot_name = advance_slot.slot_name) THEN
		RAISE undefined_object USING
			MESSAGE = format('cluster slot "%s" does not exist', slot_name),
			HINT = 'See quorum.slots.  For a local slot, use pg_replication_slot_advance().';
	END IF;
	upto_index := quorum.index_at_position(upto_lsn);
	UPDATE quorum.slot AS s SET confirmed_index = upto_index, confirmed_at = now()
	WHERE s.slot_name = advance_slot.slot_name AND s.confirmed_index < upto_index;
END
$$;
COMMENT ON FUNCTION quorum.advance_slot(text, pg_lsn)
	IS 'makes a cluster slot skip all transactions that begin at or before the position';

REVOKE ALL ON FUNCTION quorum.index_at_position(pg_lsn), quorum.advance_slot(text, pg_lsn) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.advance_slot(text, pg_lsn) TO quorum_admin;

/* ---- problems of nodes ---- */

CREATE FUNCTION quorum.node_problems(OUT node_name text, OUT problem text, OUT cannot_serve bool,
									 OUT description text, OUT detail text, OUT remedy text)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_node_problems' LANGUAGE C VOLATILE ROWS 1;
COMMENT ON FUNCTION quorum.node_problems() IS 'internal: beneath the view quorum.problems';

CREATE VIEW quorum.problems AS SELECT * FROM quorum.node_problems();
COMMENT ON VIEW quorum.problems IS 'what would make each member a poor leader, and the remedy';
COMMENT ON COLUMN quorum.problems.node_name IS 'the member that reports the problem';
COMMENT ON COLUMN quorum.problems.problem IS 'the stable name of the kind of problem';
COMMENT ON COLUMN quorum.problems.cannot_serve
	IS 'a leader with this problem switches over; other problems only make a node a later choice';
COMMENT ON COLUMN quorum.problems.description IS 'the problem in words';
COMMENT ON COLUMN quorum.problems.detail IS 'the settings, files or objects concerned';
COMMENT ON COLUMN quorum.problems.remedy IS 'what cures it';
GRANT SELECT ON quorum.problems TO PUBLIC;

CREATE OR REPLACE VIEW quorum.nodes AS
	SELECT node_name, conninfo, is_voter, as_voter, is_leader, reachable, accepted_index,
		   applied_index, lag_entries, last_contact, round_trip, link_state, link_kind, link_error,
		   link_since, newest_log_format, role, trouble, last_error, stopped_at_index, blocked_by,
		   lag_time, journal_sync_time, leader_priority, version, server_version, reported_at,
		   apply_backlog, joining, join_progress, cluster_slots,
		   (SELECT pg_catalog.array_agg(p.problem) FROM quorum.node_problems() AS p
			WHERE p.node_name = m.node_name) AS problems
	FROM quorum.node_members_1_2() AS m;
COMMENT ON COLUMN quorum.nodes.problems
	IS 'what would make it a poor leader, see quorum.problems; NULL if it reports nothing';

/* ---- transaction status ---- */

-- These take the place of pg_xact_status() and txid_status(), and check their privileges.
CREATE FUNCTION quorum.xact_status(xid8) RETURNS text
	AS 'MODULE_PATHNAME', 'quorum_xact_status' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;
CREATE FUNCTION quorum.xact_status(bigint) RETURNS text
	AS 'MODULE_PATHNAME', 'quorum_xact_status' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;
COMMENT ON FUNCTION quorum.xact_status(xid8)
	IS 'internal: replaces pg_xact_status(), and returns NULL if this node cannot know the outcome';
COMMENT ON FUNCTION quorum.xact_status(bigint)
	IS 'internal: replaces txid_status(), and returns NULL if this node cannot know the outcome';
GRANT EXECUTE ON FUNCTION quorum.xact_status(xid8), quorum.xact_status(bigint) TO PUBLIC;

/* ---- index builds in quorum.progress ---- */

COMMENT ON COLUMN quorum.progress.command
	IS 'join_cluster, replicate, repair, index build, or copy of the tables (see also quorum.snapshot_progress)';
COMMENT ON COLUMN quorum.progress.unit IS 'entries, rows, parts, blocks or bytes';
