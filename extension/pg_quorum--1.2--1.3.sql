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
COMMENT ON VIEW quorum.configuration
	IS 'the settings and login rules that the cluster gives its data nodes; empty outside quorum.database';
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
	IS 'replicates all databases of the server; with true, even if other nodes lose their own copies';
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

/* ---- comments of older functions ---- */

-- The comments of functions that users do not call begin with "internal: ".
COMMENT ON FUNCTION quorum.alter_node(text, text) IS
	'changes the connection string with which the other nodes reach a member; the member may be down';
COMMENT ON FUNCTION quorum.connection_string(text) IS
	'the client connection string that finds the primary, without user and password; format is libpq or jdbc';
COMMENT ON FUNCTION quorum.create_cluster(text, text) IS
	'makes this server the first node of a new cluster; conninfo is how the other nodes reach it';
COMMENT ON FUNCTION quorum.create_cluster(text, text, text) IS
	'makes this server the first node of a new cluster, in the given write mode; see quorum.set_writes()';
COMMENT ON FUNCTION quorum.create_cluster_from_backup(text, text, text) IS
	'makes this server, restored from a backup of a node, the first node of a new and separate cluster';
COMMENT ON FUNCTION quorum.done(text, text, bigint) IS
	'acknowledges a message when the transaction commits; raises Q0001 if the caller has lost it';
COMMENT ON FUNCTION quorum.extend(text, text, bigint, interval) IS
	'extends the time for processing a message; 0 returns it to the queue; raises Q0001 if the caller has '
	'lost it';
COMMENT ON FUNCTION quorum.force_new_cluster(bool) IS
	'after the loss of a majority, makes this node the only voter; commits that it never received are lost';
COMMENT ON FUNCTION quorum.get(text) IS
	'the value of a key in the key-value store, or NULL';
COMMENT ON FUNCTION quorum.is_ready() IS
	'whether this node is a member that has a quorum and is applying the log; never waits';
COMMENT ON FUNCTION quorum.is_writer() IS
	'whether this node accepts writes to replicated tables now; never waits';
COMMENT ON FUNCTION quorum.join_as_witness(text, text, text) IS
	'joins this server to the cluster at via as a witness, which votes but holds no tables and never leads';
COMMENT ON FUNCTION quorum.join_as_witness(text, text, text, bool) IS
	'joins this server to the cluster at via as a witness; without as_voter, it votes only after '
	'promote_nodes()';
COMMENT ON FUNCTION quorum.join_cluster(text, text, text, bool, bool) IS
	'joins this server to the cluster at via, and waits until it has caught up; keep_rows allows existing '
	'rows, but deletes all that the cluster does not have';
COMMENT ON FUNCTION quorum.leave_cluster(bool) IS
	'makes this node a standalone server that keeps its data; with force, the other nodes are not contacted';
COMMENT ON FUNCTION quorum.lock(text, interval, jsonb, interval) IS
	'acquires a cluster-wide lock, waiting if necessary, and returns its fencing token; raises 55P03 on '
	'timeout';
COMMENT ON FUNCTION quorum.log_entries(bigint, bigint) IS
	'the retained log entries between two indexes, inclusive; by default up to the last chosen entry';
COMMENT ON FUNCTION quorum.outcome(text, bigint) IS
	'whether the transaction with this idempotency key is committed, rejected or unknown (the key may have '
	'expired); an undecided transaction is canceled';
COMMENT ON FUNCTION quorum.receive(text, int, interval) IS
	'receives ready messages from a queue; the caller loses them unless it calls done() or extend() within ttl';
COMMENT ON FUNCTION quorum.release_names(text, name) IS
	'undoes reserve_names(); returns false if there was no such reservation';
COMMENT ON FUNCTION quorum.remove_node(text) IS
	'removes a member, which may be down; the remaining voters must have a quorum';
COMMENT ON FUNCTION quorum.renew(text, bigint, interval) IS
	'renews a lock for its ttl; raises Q0001 if the caller has lost it';
COMMENT ON FUNCTION quorum.repair(regclass) IS
	'replaces the differing rows of a table that is quarantined on this node with those of the majority, and '
	'checks it again';
COMMENT ON FUNCTION quorum.replicate_database() IS
	'replicates this database, including DDL, roles, extensions and settings';
COMMENT ON FUNCTION quorum.replicate_database(bool) IS
	'replicates this database; with true, even if other nodes lose large objects or rows of extensions';
COMMENT ON FUNCTION quorum.replicate_schema(name) IS
	'replicates all present and future objects of a schema, including DDL and privileges';
COMMENT ON FUNCTION quorum.require_lock(text, bigint) IS
	'lets the transaction commit only if the lock is still held with this fencing token; otherwise raises '
	'Q0001';
COMMENT ON FUNCTION quorum.reserve_names(text, name) IS
	'reserves the names of locks, queues and keys with this prefix for a role; the longest matching prefix '
	'applies';
COMMENT ON FUNCTION quorum.reset_stats() IS
	'resets the counters in quorum.stats and quorum.peers on this node';
COMMENT ON FUNCTION quorum.send(text, jsonb, text, int, interval, int) IS
	'enqueues a message at commit, once for each id, and returns the id; a dead message with that id becomes '
	'ready again';
COMMENT ON FUNCTION quorum.set(text, jsonb, bigint) IS
	'sets a key in the key-value store at commit, and returns its version; NULL deletes it; raises Q0001 if a '
	'version is given and differs (0 means that the key must not exist)';
COMMENT ON FUNCTION quorum.set_writes(text) IS
	'sets the write mode: leader for single-primary mode, any for multi-primary mode';
COMMENT ON FUNCTION quorum.skip_entry(bigint, bool) IS
	'shows the log entry at which apply has stopped; with accept_data_loss, a majority agrees to skip it';
COMMENT ON FUNCTION quorum.transfer_leadership(text) IS
	'switches over to the named voter, or to the most up-to-date one, and waits until it is the leader';
COMMENT ON FUNCTION quorum.try_lock(text, interval, jsonb) IS
	'acquires a cluster-wide lock and returns its fencing token, or NULL if it is held; with a NULL ttl it '
	'lasts as long as the session';
COMMENT ON FUNCTION quorum.unlock(text, bigint) IS
	'releases a lock at commit; returns false if the caller no longer held it';
COMMENT ON FUNCTION quorum.unreplicate_database() IS
	'stops replicating the database; it stays writable on this node, and the copies on other nodes become '
	'read-only';
COMMENT ON FUNCTION quorum.unreplicate_schema(name) IS
	'stops replicating a schema; it stays writable on this node, and the copies on other nodes become '
	'read-only';
COMMENT ON FUNCTION quorum.verify(regclass, interval) IS
	'compares a replicated table across all nodes at one log index; a copy that differs from the majority is '
	'quarantined';
COMMENT ON FUNCTION quorum.table_definition(regclass) IS
	'internal: the statements that create the same table on another node';
COMMENT ON FUNCTION quorum.table_shape(regclass) IS
	'internal: the columns and keys of a table, as text that nodes can compare';
COMMENT ON FUNCTION quorum.bucket_rows(bigint, int, int[]) IS
	'internal: the encoded rows of some buckets of a table, under the snapshot of the transaction';
COMMENT ON FUNCTION quorum.bucket_sums(bigint, int) IS
	'internal: the row count and checksum of each bucket of a table, under the snapshot of the transaction';
COMMENT ON FUNCTION quorum.compare_taken(bigint, bigint) IS
	'internal: reports that the other node has imported the snapshot of compare_begin() and now holds it '
	'itself';
COMMENT ON FUNCTION quorum.hold_schemas() IS
	'internal: blocks DDL in replicated schemas until this session has called schema_scripts()';
COMMENT ON FUNCTION quorum.instance_id() IS
	'internal: identifies this running server, even among clones, to check where a connection string leads';
COMMENT ON FUNCTION quorum.log_lineage(bigint) IS
	'internal: reports whether a physical copy can follow the log of this node';
COMMENT ON FUNCTION quorum.log_state(bigint) IS
	'internal: the log snapshot at an index, for an initial sync or resync';
COMMENT ON FUNCTION quorum.notify(text, text) IS
	'internal: replaces pg_notify(), so that listeners on all nodes receive the notification';
COMMENT ON FUNCTION quorum.place() IS
	'internal: the next position in the log, as far as this node has applied it';
COMMENT ON FUNCTION quorum.place_age(bigint) IS
	'internal: how long this node has known the entry at a log position, excluding time without a quorum';
COMMENT ON FUNCTION quorum.request_transfer(int) IS
	'internal: asks the leader to switch over to that member, or to any member for 0';
COMMENT ON FUNCTION quorum.schema_scripts() IS
	'internal: the statements that create the replicated schemas, for an initial sync or resync';
COMMENT ON PROCEDURE quorum.send_sums(bigint, int) IS
	'internal: the row count and checksum of each bucket of a table; follows send_tables(2, ...) in the same '
	'transaction';
COMMENT ON FUNCTION quorum.token_samples() IS
	'internal: the ages of the idempotency keys on this node, for an initial sync or resync';

/* ---- views of the whole instance ---- */

CREATE FUNCTION quorum.node_databases(OUT database text, OUT state text, OUT reason text, OUT datid oid)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_node_databases' LANGUAGE C VOLATILE ROWS 10;
COMMENT ON FUNCTION quorum.node_databases() IS 'internal: beneath the view quorum.databases';

CREATE VIEW quorum.databases AS SELECT * FROM quorum.node_databases();
COMMENT ON VIEW quorum.databases IS 'the databases of this server, and whether they are replicated';
COMMENT ON COLUMN quorum.databases.database IS 'the name of the database';
COMMENT ON COLUMN quorum.databases.state IS 'replicated, adopting, local or dropped';
COMMENT ON COLUMN quorum.databases.reason IS 'why it is in that state; NULL if it is simply replicated';
COMMENT ON COLUMN quorum.databases.datid IS 'its OID on this node';
GRANT SELECT ON quorum.databases TO PUBLIC;

CREATE OR REPLACE VIEW quorum.progress AS
	SELECT pid, command, phase, table_name, done, total, unit, per_second, time_left, started_at,
		   (SELECT a.datname::text FROM pg_catalog.pg_stat_activity AS a WHERE a.pid = p.pid) AS database
	FROM quorum.node_progress() AS p;
COMMENT ON COLUMN quorum.progress.database
	IS 'where the process is connected; table_name is NULL for a table of another database';

-- As in 1.2, except that other databases are listed only if they are not replicated.
CREATE OR REPLACE VIEW quorum.unreplicated_objects AS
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
				   ELSE d.datname NOT IN ('template0', 'template1') AND d.oid NOT IN
						(SELECT b.datid FROM quorum.databases AS b WHERE b.state IN ('replicated', 'dropped')) END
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
