/*
 * verify.sql
 *	  Comparison of rows and definitions across nodes, and the repair of a divergent copy.
 */

/* ---- rows ---- */

/*
 * A check is a log entry.  Each node computes the table's checksum at that log index and reports it
 * through the log, so all nodes see the same results.
 */
CREATE TABLE quorum.table_check
(
	check_index bigint PRIMARY KEY,
	table_id    bigint NOT NULL,
	node_id     int NOT NULL,
	started_at  timestamptz NOT NULL DEFAULT now()
);
REVOKE ALL ON quorum.table_check FROM PUBLIC;
GRANT SELECT ON quorum.table_check TO quorum_admin, pg_monitor;
COMMENT ON TABLE quorum.table_check IS
	'internal: the last checks of each replicated table; never write to it';
COMMENT ON COLUMN quorum.table_check.check_index IS 'log index at which the copies are compared';
COMMENT ON COLUMN quorum.table_check.table_id IS 'number of the table';
COMMENT ON COLUMN quorum.table_check.node_id IS 'number of the node that asked for it';
COMMENT ON COLUMN quorum.table_check.started_at IS 'when this node applied it';

CREATE TABLE quorum.check_result
(
	check_index bigint,
	node_id     int,
	outcome     "char" NOT NULL CHECK (outcome IN ('d', 's', 'f')),
	row_count   bigint NOT NULL,
	checksum    text NOT NULL,
	PRIMARY KEY (check_index, node_id)
);
REVOKE ALL ON quorum.check_result FROM PUBLIC;
GRANT SELECT ON quorum.check_result TO quorum_admin, pg_monitor;
COMMENT ON TABLE quorum.check_result IS
	'internal: what the nodes told of their copies; never write to it';
COMMENT ON COLUMN quorum.check_result.check_index IS 'the check';
COMMENT ON COLUMN quorum.check_result.node_id IS 'number of the node';
COMMENT ON COLUMN quorum.check_result.outcome IS
	'd: done; s: skipped; f: the rows could not be read';
COMMENT ON COLUMN quorum.check_result.row_count IS 'rows that it has';
COMMENT ON COLUMN quorum.check_result.checksum IS 'sum of their hashes';

CREATE VIEW quorum.checks AS
	SELECT c.check_index, t.schema_name, t.table_name, c.started_at, m.node_name,
		   CASE WHEN r.outcome = 'd' THEN 'checked' WHEN r.outcome = 's' THEN 'skipped'
				WHEN r.outcome = 'f' THEN 'unreadable' ELSE 'missing' END AS outcome,
		   CASE WHEN r.outcome = 'd' THEN r.row_count END AS row_count,
		   CASE WHEN r.outcome = 'd' THEN r.checksum END AS checksum
	FROM quorum.table_check c
		 JOIN quorum.replicated_table t ON t.table_id = c.table_id
		 CROSS JOIN quorum.node_members() m
		 LEFT JOIN quorum.check_result r ON r.check_index = c.check_index AND r.node_id = m.node_id;
REVOKE ALL ON quorum.checks FROM PUBLIC;
GRANT SELECT ON quorum.checks TO quorum_admin, pg_monitor;
COMMENT ON VIEW quorum.checks IS
	'the latest comparisons of the replicated tables, with each member''s result';
COMMENT ON COLUMN quorum.checks.check_index IS 'log index at which the copies were compared';
COMMENT ON COLUMN quorum.checks.schema_name IS 'schema of the table when it was replicated';
COMMENT ON COLUMN quorum.checks.table_name IS 'name of the table when it was replicated';
COMMENT ON COLUMN quorum.checks.started_at IS 'when this node applied the check';
COMMENT ON COLUMN quorum.checks.node_name IS 'the member';
COMMENT ON COLUMN quorum.checks.outcome IS
	'checked, skipped, unreadable (the copy is damaged) or missing (the member has not reported '
	'yet)';
COMMENT ON COLUMN quorum.checks.row_count IS
	'number of rows in the member''s copy; NULL unless it was checked';
COMMENT ON COLUMN quorum.checks.checksum IS
	'checksum of the member''s rows; NULL unless the copy was checked';

CREATE FUNCTION quorum.verify(
	relation regclass, patience interval DEFAULT '1 hour', OUT node_name text,
	OUT checked_index bigint, OUT outcome text, OUT row_count bigint, OUT checksum text,
	OUT matches bool)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_verify' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.verify(regclass, interval) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.verify(regclass, interval) TO quorum_admin;
COMMENT ON FUNCTION quorum.verify(regclass, interval) IS
	'compares a replicated table across all nodes at one log index; a copy that differs from the '
	'majority is quarantined';

CREATE FUNCTION quorum.large_object_checksum(object oid) RETURNS text
	AS 'MODULE_PATHNAME', 'quorum_large_object_checksum' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.large_object_checksum(oid) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.large_object_checksum(oid) TO quorum_peer;
COMMENT ON FUNCTION quorum.large_object_checksum(oid) IS
	'internal: a checksum of a large object on this node, or null if it does not exist';

/* ---- repair ---- */

CREATE FUNCTION quorum.diverging_keys(relation regclass, OUT key text, OUT kind text)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_diverging_keys' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.diverging_keys(regclass) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.diverging_keys(regclass) TO quorum_admin;
COMMENT ON FUNCTION quorum.diverging_keys(regclass) IS
	'the rows in which this node''s quarantined copy of a table differs from the majority''s: '
	'differs, missing here or extra here';

CREATE FUNCTION quorum.repair(
	relation regclass, OUT removed_rows bigint, OUT copied_rows bigint, OUT checked_index bigint)
	AS 'MODULE_PATHNAME', 'quorum_repair' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.repair(regclass) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.repair(regclass) TO quorum_admin;
COMMENT ON FUNCTION quorum.repair(regclass) IS
	'replaces the differing rows of a table that is quarantined on this node with those of the '
	'majority, and checks it again';

/*
 * The divergent node calls the following functions on a healthy one.  Both read the table at the
 * same log index and hash its rows into buckets, and only the buckets that differ are transferred.
 */
CREATE FUNCTION quorum.compare_begin(table_id bigint, at_index bigint) RETURNS text
	AS 'MODULE_PATHNAME', 'quorum_compare_begin' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.compare_begin(bigint, bigint) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.compare_begin(bigint, bigint) TO quorum_peer;
COMMENT ON FUNCTION quorum.compare_begin(bigint, bigint) IS
	'internal: returns the snapshot that is held at a log index for a node whose copy of a table '
	'differs';

CREATE FUNCTION quorum.compare_taken(table_id bigint, at_index bigint) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_compare_taken' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.compare_taken(bigint, bigint) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.compare_taken(bigint, bigint) TO quorum_peer;
COMMENT ON FUNCTION quorum.compare_taken(bigint, bigint) IS
	'internal: reports that the other node has imported the snapshot of compare_begin() and now '
	'holds it itself';

CREATE FUNCTION quorum.bucket_sums(table_id bigint, bucket_count int) RETURNS bytea
	AS 'MODULE_PATHNAME', 'quorum_bucket_sums' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.bucket_sums(bigint, int) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.bucket_sums(bigint, int) TO quorum_peer;
COMMENT ON FUNCTION quorum.bucket_sums(bigint, int) IS
	'internal: the row count and checksum of each bucket of a table, under the snapshot of the '
	'transaction';

CREATE FUNCTION quorum.bucket_rows(table_id bigint, bucket_count int, buckets int[])
	RETURNS SETOF bytea
	AS 'MODULE_PATHNAME', 'quorum_bucket_rows' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.bucket_rows(bigint, int, int[]) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.bucket_rows(bigint, int, int[]) TO quorum_peer;
COMMENT ON FUNCTION quorum.bucket_rows(bigint, int, int[]) IS
	'internal: the encoded rows of some buckets of a table, under the snapshot of the transaction';

/* ---- definitions ---- */

CREATE FUNCTION quorum.verify_schema(
	OUT node_name text, OUT outcome text, OUT object text, OUT property text, OUT value_here text,
	OUT value_there text)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_verify_schema' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.verify_schema() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.verify_schema() TO quorum_admin;
COMMENT ON FUNCTION quorum.verify_schema() IS
	'compares the definitions of all replicated objects with those on each other node';

CREATE FUNCTION quorum.definition_lines(
	schema_name name DEFAULT '', relation_name name DEFAULT '', after_index bigint DEFAULT 0,
	OUT object text, OUT property text, OUT value text, OUT kind "char", OUT is_optional bool)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_definition_lines' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.definition_lines(name, name, bigint) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.definition_lines(name, name, bigint) TO quorum_admin, quorum_peer;
COMMENT ON FUNCTION quorum.definition_lines(name, name, bigint) IS
	'internal: this node''s replicated definitions, in the form in which nodes compare them';
