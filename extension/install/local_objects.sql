/*
 * local_objects.sql
 *	  Objects and rows that exist on this node only.
 */

/* These two need no privilege of their own: SECURITY LABEL requires ownership of the table. */
CREATE FUNCTION quorum.keep_rows_local(relation regclass) RETURNS void
	LANGUAGE plpgsql VOLATILE STRICT SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	EXECUTE format('SECURITY LABEL FOR pg_quorum_cluster ON TABLE %s IS %L', relation, 'local rows');
END
$$;
COMMENT ON FUNCTION quorum.keep_rows_local(regclass) IS
	'from now on each node has its own rows in this table; its definition is still replicated';

CREATE FUNCTION quorum.replicate_rows(relation regclass) RETURNS void
	LANGUAGE plpgsql VOLATILE STRICT SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	EXECUTE format('SECURITY LABEL FOR pg_quorum_cluster ON TABLE %s IS NULL', relation);
END
$$;
COMMENT ON FUNCTION quorum.replicate_rows(regclass) IS
	'undoes keep_rows_local(): this node''s rows replace those of all other nodes';

/*
 * A label of the provider pg_quorum declares an object local.  The provider pg_quorum_cluster has
 * the labels that are replicated themselves.
 */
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
REVOKE ALL ON quorum.unreplicated_objects FROM PUBLIC;
GRANT SELECT ON quorum.unreplicated_objects TO quorum_admin, pg_monitor;
COMMENT ON VIEW quorum.unreplicated_objects IS
	'the objects that only this node has, which would be missing after a failover';
COMMENT ON COLUMN quorum.unreplicated_objects.kind IS
	'table, index, schema, role, database, replication slot and so on';
COMMENT ON COLUMN quorum.unreplicated_objects.object IS 'its qualified name';
COMMENT ON COLUMN quorum.unreplicated_objects.reason IS 'why it is not replicated';
COMMENT ON COLUMN quorum.unreplicated_objects.rows_only IS
	'true: all nodes have the table, each with its own rows';
COMMENT ON COLUMN quorum.unreplicated_objects.classid IS
	'OID of the catalog that holds the object, if any';
COMMENT ON COLUMN quorum.unreplicated_objects.objid IS 'OID of the object on this node, if any';
