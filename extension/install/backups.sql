/*
 * backups.sql
 *	  Physical copies of a node: a restore as a new cluster, and a clone that joins this one.
 */

CREATE FUNCTION quorum.create_cluster_from_backup(
	node_name text, conninfo text, writes text DEFAULT 'unchanged')
	RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_create_cluster_from_backup' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.create_cluster_from_backup(text, text, text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.create_cluster_from_backup(text, text, text) TO quorum_admin;
COMMENT ON FUNCTION quorum.create_cluster_from_backup(text, text, text) IS
	'makes this server, restored from a backup of a node, the first node of a new and separate '
	'cluster';

/* ---- lineage ---- */

CREATE FUNCTION quorum.log_lineage(
	copy_position bigint, OUT cluster_id bigint, OUT branch bigint, OUT copy_index bigint,
	OUT first_held_index bigint, OUT chosen_index bigint, OUT node_id bigint)
	AS 'MODULE_PATHNAME', 'quorum_log_lineage' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.log_lineage(bigint) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.log_lineage(bigint) TO quorum_admin;
COMMENT ON FUNCTION quorum.log_lineage(bigint) IS
	'internal: reports whether a physical copy can follow the log of this node';

/*
 * A log index has a meaning only within one history of one cluster.  This row tells a physical copy
 * which history its applied position belongs to (src/base/catalog/lineage.h).
 */
CREATE TABLE quorum.lineage
(
	cluster_id    bigint,
	branch        bigint,
	node_id       bigint,
	start_ids     uuid[] NOT NULL DEFAULT ARRAY[pg_catalog.gen_random_uuid()],
	start_indexes bigint[] NOT NULL DEFAULT '{0}'
);
INSERT INTO quorum.lineage SELECT cluster_id, branch, node_id FROM quorum.log_lineage(0);
ALTER TABLE quorum.lineage REPLICA IDENTITY FULL;
REVOKE ALL ON quorum.lineage FROM PUBLIC;
GRANT SELECT ON quorum.lineage TO quorum_admin;
COMMENT ON TABLE quorum.lineage IS
	'internal: one row, which tells a physical copy where it is from';
COMMENT ON COLUMN quorum.lineage.cluster_id IS 'the cluster; NULL if it is not known';
COMMENT ON COLUMN quorum.lineage.branch IS 'the random number of its generation; 0 for the first';
COMMENT ON COLUMN quorum.lineage.node_id IS 'the node';
COMMENT ON COLUMN quorum.lineage.start_ids IS
	'a random ID for each recent start of the server, the latest first';
COMMENT ON COLUMN quorum.lineage.start_indexes IS
	'the highest log index that the tables had at each of those starts';

/* ---- log holds, which delay log compaction until a new node has caught up ---- */

CREATE FUNCTION quorum.hold_log(node_name text, timeout interval DEFAULT '1 day') RETURNS bigint
	AS 'MODULE_PATHNAME', 'quorum_hold_log' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.hold_log(text, interval) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.hold_log(text, interval) TO quorum_admin;
COMMENT ON FUNCTION quorum.hold_log(text, interval) IS
	'keeps the log for a physical copy that will join under this name; returns the first index '
	'kept';

CREATE FUNCTION quorum.release_log(node_name text) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_release_log' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.release_log(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.release_log(text) TO quorum_admin;
COMMENT ON FUNCTION quorum.release_log(text) IS 'stops keeping the log for this node';

CREATE FUNCTION quorum.request_log_hold(node_name text, microseconds bigint) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_request_log_hold' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.request_log_hold(text, bigint) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.request_log_hold(text, bigint) TO quorum_peer;
COMMENT ON FUNCTION quorum.request_log_hold(text, bigint) IS
	'internal: another node calls it on the leader, which holds the log, or releases it for 0';

CREATE FUNCTION quorum.node_log_holds(
	OUT node_name text, OUT state text, OUT is_member bool, OUT from_index bigint,
	OUT expires_at timestamptz, OUT retained_bytes bigint)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_node_log_holds' LANGUAGE C VOLATILE ROWS 1;
COMMENT ON FUNCTION quorum.node_log_holds() IS 'internal: beneath the view quorum.log_holds';

CREATE VIEW quorum.log_holds AS SELECT * FROM quorum.node_log_holds();
GRANT SELECT ON quorum.log_holds TO PUBLIC;
COMMENT ON VIEW quorum.log_holds IS 'the nodes being cloned or copied for which the log is kept';
COMMENT ON COLUMN quorum.log_holds.node_name IS 'the name under which the node joins';
COMMENT ON COLUMN quorum.log_holds.state IS
	'active, expired or too large; only an active hold keeps the log';
COMMENT ON COLUMN quorum.log_holds.is_member IS
	'whether the node has joined and is catching up; false while the hold waits for a physical '
	'copy';
COMMENT ON COLUMN quorum.log_holds.from_index IS 'the first log index that is kept';
COMMENT ON COLUMN quorum.log_holds.expires_at IS 'when the hold ends unless it is renewed';
COMMENT ON COLUMN quorum.log_holds.retained_bytes IS
	'size of the part of this node''s journal that the hold keeps; limited by '
	'quorum.log_hold_size';
