/*
 * log.sql
 *	  The replicated log, and how far this node has applied it.
 */

/* ---- the applied position ---- */

/*
 * These two tables change in the same transaction as the replicated rows.  Together they give the
 * exact log index of any snapshot, and tell where apply resumes after a crash.  They have no index
 * and mostly empty pages, so that every update is a HOT update.
 *
 * quorum.position has exactly one row.  All entries up to its index are applied.
 */
CREATE TABLE quorum.position
(
	one           bool NOT NULL DEFAULT true CHECK (one),
	applied_index bigint NOT NULL
)
WITH (fillfactor = 10, autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_scale_factor = 0);
INSERT INTO quorum.position (applied_index) VALUES (0);
REVOKE ALL ON quorum.position FROM PUBLIC;
GRANT SELECT ON quorum.position TO quorum_admin, pg_monitor;
COMMENT ON TABLE quorum.position IS
	'internal: how far the log is in the tables, together with quorum.position_ring; never write '
	'to it';
COMMENT ON COLUMN quorum.position.one IS 'true: there is one row';
COMMENT ON COLUMN quorum.position.applied_index IS 'all up to this log index is in the tables';

/*
 * This node's own transactions commit concurrently, so they cannot share one row.  The transaction
 * of log index i sets row i % 64 to i.  The rows are inserted in an order that puts consecutive
 * indexes on different pages.
 */
CREATE TABLE quorum.position_ring
(
	place     bigint NOT NULL,
	log_index bigint NOT NULL
)
WITH (fillfactor = 10, autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_scale_factor = 0);
INSERT INTO quorum.position_ring (place, log_index)
	SELECT place, 0 FROM pg_catalog.generate_series(0, 63) AS place ORDER BY place % 4, place;
GRANT SELECT ON quorum.position_ring TO quorum_admin;
COMMENT ON TABLE quorum.position_ring IS
	'internal: which of the last log entries are in the tables; never write to it';
COMMENT ON COLUMN quorum.position_ring.place IS 'log_index modulo 64';
COMMENT ON COLUMN quorum.position_ring.log_index IS
	'the last entry of that place that a session of this node has committed; 0: none';

/* ---- entries ---- */

CREATE FUNCTION quorum.log_entries(
	from_index bigint DEFAULT 1, to_index bigint DEFAULT NULL, OUT log_index bigint,
	OUT origin_node text, OUT incarnation bigint, OUT sequence bigint, OUT kind text,
	OUT verdict text, OUT bytes bigint, OUT conflict_index bigint)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_log_entries' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.log_entries(bigint, bigint) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.log_entries(bigint, bigint) TO quorum_admin, pg_monitor;
COMMENT ON FUNCTION quorum.log_entries(bigint, bigint) IS
	'the retained log entries between two indexes, inclusive; by default up to the last chosen '
	'entry';

CREATE VIEW quorum.log AS
	SELECT log_index, origin_node, incarnation, sequence, kind, verdict, bytes, conflict_index
	FROM quorum.log_entries();
REVOKE ALL ON quorum.log FROM PUBLIC;
GRANT SELECT ON quorum.log TO quorum_admin, pg_monitor;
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

/* The last resort when apply has stopped at an entry that cannot be applied. */
CREATE FUNCTION quorum.skip_entry(
	log_index bigint, accept_data_loss bool DEFAULT false, OUT table_id bigint, OUT table_name text,
	OUT inserted_rows bigint, OUT updated_rows bigint, OUT deleted_rows bigint)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_skip_entry' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.skip_entry(bigint, bool) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.skip_entry(bigint, bool) TO quorum_admin;
COMMENT ON FUNCTION quorum.skip_entry(bigint, bool) IS
	'shows the log entry at which apply has stopped; with accept_data_loss, a majority agrees to '
	'skip it';
