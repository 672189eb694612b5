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

/* ---- backups ---- */

CREATE TABLE quorum.write_mode
(
	writes		 text
);
INSERT INTO quorum.write_mode SELECT writes FROM quorum.status;
REVOKE ALL ON quorum.write_mode FROM PUBLIC;
COMMENT ON TABLE quorum.write_mode
	IS 'internal: one row, from which create_cluster_from_backup() restores the write mode';
COMMENT ON COLUMN quorum.write_mode.writes IS 'leader or any; NULL if it is not known';

CREATE OR REPLACE FUNCTION quorum.create_cluster_from_backup(node_name text, conninfo text,
															 writes text DEFAULT 'unchanged')
	RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_create_cluster_from_backup' LANGUAGE C VOLATILE STRICT;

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

/* ---- status ---- */

CREATE FUNCTION quorum.node_status_1_2(OUT node_name text, OUT role text, OUT leader_name text,
									   OUT ballot text, OUT has_quorum bool, OUT voters int,
									   OUT voters_reachable int, OUT quorum_size int,
									   OUT chosen_index bigint, OUT applied_index bigint,
									   OUT last_error text, OUT log_format int, OUT writes text,
									   OUT no_quorum_since timestamptz, OUT worker_seen_at timestamptz,
									   OUT resync_status text, OUT failover_problem text, OUT xid_lag bigint)
	AS 'MODULE_PATHNAME', 'quorum_node_status_1_2' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.node_status_1_2() IS 'internal: beneath the view quorum.status';

CREATE OR REPLACE VIEW quorum.status AS
	SELECT node_name, role, leader_name, ballot, has_quorum, voters, voters_reachable, quorum_size,
		   chosen_index, applied_index, last_error, log_format, writes, no_quorum_since, worker_seen_at,
		   resync_status, failover_problem, xid_lag
	FROM quorum.node_status_1_2();
COMMENT ON COLUMN quorum.status.resync_status
	IS 'while apply fails: when this node will resynchronize by itself, or why it will not';
COMMENT ON COLUMN quorum.status.failover_problem
	IS 'on the leader: why no replica can take over; NULL if one can';
COMMENT ON COLUMN quorum.status.xid_lag
	IS 'how many transaction IDs this node has yet to skip to catch up with the cluster';
