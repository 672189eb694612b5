/*
 * schema.sql
 *	  The schema quorum and the roles.  This is the beginning of the install script.
 */
\echo Use "CREATE EXTENSION pg_quorum" to load this file. \quit

/*
 * The server has put the extension's nominal schema, usually public, on the search path.  An
 * operator or function there could be a better match than the built-in one that a view means.
 * The setting ends with the script.
 */
SET LOCAL search_path = pg_catalog, pg_temp;

/* This fails if the schema exists, so no later statement can meet an object of another owner. */
CREATE SCHEMA quorum;
REVOKE ALL ON SCHEMA quorum FROM PUBLIC;
GRANT USAGE ON SCHEMA quorum TO PUBLIC;
COMMENT ON SCHEMA quorum IS
	'pg_quorum: functions and views of a cluster whose tables commit after a quorum agreed';

/* Refuses a server that has not preloaded the library, and a database that no worker serves. */
CREATE FUNCTION quorum.check_installation() RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_check_installation' LANGUAGE C VOLATILE;
SELECT quorum.check_installation();
DROP FUNCTION quorum.check_installation();

/* Roles belong to the whole server and outlive the extension, so they may exist already. */
DO $$
BEGIN
	IF NOT EXISTS (SELECT FROM pg_catalog.pg_roles WHERE rolname = 'quorum_admin') THEN
		CREATE ROLE quorum_admin NOLOGIN;
		COMMENT ON ROLE quorum_admin IS 'pg_quorum: may change the cluster and read its log';
	END IF;
	IF NOT EXISTS (SELECT FROM pg_catalog.pg_roles WHERE rolname = 'quorum_peer') THEN
		CREATE ROLE quorum_peer NOLOGIN;
		COMMENT ON ROLE quorum_peer IS
			'pg_quorum: the other nodes of the cluster connect as a member of this role';
	END IF;
	IF NOT EXISTS (SELECT FROM pg_catalog.pg_roles WHERE rolname = 'quorum_writer') THEN
		CREATE ROLE quorum_writer NOLOGIN;
		COMMENT ON ROLE quorum_writer IS
			'pg_quorum: members are let in only where they can write, so a pooler or a load '
			'balancer finds the writer';
	END IF;
	IF NOT EXISTS (SELECT FROM pg_catalog.pg_roles WHERE rolname = 'quorum_client') THEN
		CREATE ROLE quorum_client NOLOGIN;
		COMMENT ON ROLE quorum_client IS
			'pg_quorum: may use locks, queues and settings of the cluster';
	END IF;
END
$$;
