/*
 * resync.sql
 *	  Initial sync and resync: a node copies the replicated data from a donor.
 */

/* ---- on the node that copies ---- */

CREATE FUNCTION quorum.resync(donor text DEFAULT NULL, drop_local_objects bool DEFAULT false,
							  keep_references bool DEFAULT false)
	RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_resync' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.resync(text, bool, bool) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.resync(text, bool, bool) TO quorum_admin;
COMMENT ON FUNCTION quorum.resync(text, bool, bool) IS
	'replaces this node''s replicated definitions and rows with those of another node';

CREATE FUNCTION quorum.clone_request(OUT is_pending bool, OUT entry_fails bool) RETURNS record
	AS 'MODULE_PATHNAME', 'quorum_clone_request' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.clone_request() FROM PUBLIC;
COMMENT ON FUNCTION quorum.clone_request() IS
	'internal: whether this node asks "quorumctl heal" for a clone, and whether a log entry keeps failing';

CREATE FUNCTION quorum.node_snapshot(
	OUT phase text, OUT donor_name text, OUT snapshot_index bigint, OUT schema_name text,
	OUT table_name text, OUT tables_done int, OUT tables_total int, OUT rows_copied bigint,
	OUT rows_kept bigint, OUT rows_deleted bigint, OUT bytes_received bigint,
	OUT bytes_estimated bigint, OUT failed_attempts int, OUT started_at timestamptz,
	OUT phase_since timestamptz)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_node_snapshot' LANGUAGE C VOLATILE ROWS 1;
REVOKE ALL ON FUNCTION quorum.node_snapshot() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.node_snapshot() TO PUBLIC;
COMMENT ON FUNCTION quorum.node_snapshot() IS 'internal: beneath the view quorum.snapshot_progress';

CREATE VIEW quorum.snapshot_progress AS
	SELECT phase, donor_name, snapshot_index, schema_name, table_name, tables_done, tables_total,
		   rows_copied, rows_kept, rows_deleted, bytes_received, bytes_estimated, failed_attempts,
		   started_at, phase_since
	FROM quorum.node_snapshot();
REVOKE ALL ON quorum.snapshot_progress FROM PUBLIC;
GRANT SELECT ON quorum.snapshot_progress TO PUBLIC;
COMMENT ON VIEW quorum.snapshot_progress IS
	'progress of this node''s initial sync or resync; empty if there has been none since the '
	'server started';
COMMENT ON COLUMN quorum.snapshot_progress.phase IS
	'connecting, receiving log state, preparing tables, comparing rows, copying rows, building '
	'indexes, committing, waiting to retry, or done';
COMMENT ON COLUMN quorum.snapshot_progress.donor_name IS 'node whose tables are copied';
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
COMMENT ON COLUMN quorum.snapshot_progress.failed_attempts IS
	'attempts that failed before this one; see last_error in quorum.status';
COMMENT ON COLUMN quorum.snapshot_progress.started_at IS 'when this attempt began';
COMMENT ON COLUMN quorum.snapshot_progress.phase_since IS 'when the phase was entered';

/* Tells "quorumctl heal" whether a rebuild of this node would delete something. */
CREATE FUNCTION quorum.local_data(database oid) RETURNS text
	AS 'MODULE_PATHNAME', 'quorum_local_data' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.local_data(oid) FROM PUBLIC;
COMMENT ON FUNCTION quorum.local_data(oid) IS
	'internal: something in that database that only this node has, even if it allows no '
	'connections; or NULL';

/* ---- on the donor ---- */

CREATE FUNCTION quorum.hold_schemas() RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_hold_schemas' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.hold_schemas() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.hold_schemas() TO quorum_peer;
COMMENT ON FUNCTION quorum.hold_schemas() IS
	'internal: blocks DDL in replicated schemas until this session has called schema_scripts()';

CREATE FUNCTION quorum.schema_scripts(OUT schema_name name, OUT script text) RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_schema_scripts' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.schema_scripts() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.schema_scripts() TO quorum_peer;
COMMENT ON FUNCTION quorum.schema_scripts() IS
	'internal: the statements that create the replicated schemas, for an initial sync or resync';

/* Takes the snapshot under which the other send_ procedures read. */
CREATE PROCEDURE quorum.send_tables(protocol_version int, cluster_id text)
	AS 'MODULE_PATHNAME', 'quorum_send_tables' LANGUAGE C;
REVOKE ALL ON PROCEDURE quorum.send_tables(int, text) FROM PUBLIC;
GRANT EXECUTE ON PROCEDURE quorum.send_tables(int, text) TO quorum_peer;
COMMENT ON PROCEDURE quorum.send_tables(int, text) IS
	'internal: another node calls it to copy all replicated tables as they are under one '
	'snapshot: version 1 with their rows, version 2 without';

CREATE PROCEDURE quorum.send_sums(table_id bigint, bucket_count int)
	AS 'MODULE_PATHNAME', 'quorum_send_sums' LANGUAGE C;
REVOKE ALL ON PROCEDURE quorum.send_sums(bigint, int) FROM PUBLIC;
GRANT EXECUTE ON PROCEDURE quorum.send_sums(bigint, int) TO quorum_peer;
COMMENT ON PROCEDURE quorum.send_sums(bigint, int) IS
	'internal: the row count and checksum of each bucket of a table; follows send_tables(2, ...) '
	'in the same transaction';

CREATE PROCEDURE quorum.send_rows(table_id bigint, bucket_count int, buckets bytea)
	AS 'MODULE_PATHNAME', 'quorum_send_rows' LANGUAGE C;
REVOKE ALL ON PROCEDURE quorum.send_rows(bigint, int, bytea) FROM PUBLIC;
GRANT EXECUTE ON PROCEDURE quorum.send_rows(bigint, int, bytea) TO quorum_peer;
COMMENT ON PROCEDURE quorum.send_rows(bigint, int, bytea) IS
	'internal: after send_tables(2, ...) in the same transaction: the rows of some buckets of a '
	'table, of all if there are 0 buckets, and its sequences';

CREATE PROCEDURE quorum.send_view(view oid)
	AS 'MODULE_PATHNAME', 'quorum_send_view' LANGUAGE C;
REVOKE ALL ON PROCEDURE quorum.send_view(oid) FROM PUBLIC;
GRANT EXECUTE ON PROCEDURE quorum.send_view(oid) TO quorum_peer;
COMMENT ON PROCEDURE quorum.send_view(oid) IS
	'internal: after send_tables() in the same transaction: the rows of a materialized view';

CREATE PROCEDURE quorum.send_large_objects()
	AS 'MODULE_PATHNAME', 'quorum_send_large_objects' LANGUAGE C;
REVOKE ALL ON PROCEDURE quorum.send_large_objects() FROM PUBLIC;
GRANT EXECUTE ON PROCEDURE quorum.send_large_objects() TO quorum_peer;
COMMENT ON PROCEDURE quorum.send_large_objects() IS
	'internal: after send_tables() in the same transaction: all large objects';

CREATE FUNCTION quorum.log_state(at_index bigint) RETURNS bytea
	AS 'MODULE_PATHNAME', 'quorum_log_state' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.log_state(bigint) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.log_state(bigint) TO quorum_peer, quorum_admin;
COMMENT ON FUNCTION quorum.log_state(bigint) IS
	'internal: the log snapshot at an index, for an initial sync or resync';
