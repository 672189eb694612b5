/*
 * configuration.sql
 *	  Server settings and login rules that the cluster stores for all its data nodes.
 */

/* ---- the stored configuration ---- */

/*
 * The table is replicated from the first change on.  Row-level security without a policy keeps out
 * even pg_read_all_data.
 */
CREATE TABLE quorum.config_item
(
	kind       text COLLATE "C",
	name       text COLLATE "C",
	value      text COLLATE "C",
	change_id  bigint NOT NULL,
	changed_at timestamptz NOT NULL,
	PRIMARY KEY (kind, name)
);
ALTER TABLE quorum.config_item ENABLE ROW LEVEL SECURITY;
COMMENT ON TABLE quorum.config_item IS 'internal: see the view quorum.configuration';
COMMENT ON COLUMN quorum.config_item.kind IS 'setting or login rule';
COMMENT ON COLUMN quorum.config_item.name IS 'name of the setting or rule';
COMMENT ON COLUMN quorum.config_item.value IS 'NULL if it was removed';
COMMENT ON COLUMN quorum.config_item.change_id IS 'random number that identifies the last change';
COMMENT ON COLUMN quorum.config_item.changed_at IS 'time of the last change';

CREATE VIEW quorum.configuration WITH (security_invoker) AS
	SELECT kind, name, value, changed_at FROM quorum.config_item WHERE value IS NOT NULL;
COMMENT ON VIEW quorum.configuration IS
	'the settings and login rules that the cluster gives its data nodes; empty outside '
	'quorum.database';
COMMENT ON COLUMN quorum.configuration.kind IS 'setting or login rule';
COMMENT ON COLUMN quorum.configuration.name IS
	'name of the setting or rule; rules apply in this order';
COMMENT ON COLUMN quorum.configuration.value IS 'the value, or the line of pg_hba.conf';
COMMENT ON COLUMN quorum.configuration.changed_at IS 'time of the last change';

/* These two are granted to no role, because a setting can run code on every node. */
CREATE FUNCTION quorum.set_server_setting(name text, value text) RETURNS bigint
	AS 'MODULE_PATHNAME', 'quorum_set_server_setting' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.set_server_setting(text, text) FROM PUBLIC;
COMMENT ON FUNCTION quorum.set_server_setting(text, text) IS
	'stores a setting for all data nodes, or resets it with NULL; returns the number of the change';

CREATE FUNCTION quorum.set_login_rule(name text, rule text) RETURNS bigint
	AS 'MODULE_PATHNAME', 'quorum_set_login_rule' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.set_login_rule(text, text) FROM PUBLIC;
COMMENT ON FUNCTION quorum.set_login_rule(text, text) IS
	'stores a line of pg_hba.conf for all data nodes, or removes it with NULL; returns the number '
	'of the change';

/* Other nodes call these two, to validate a change and to store it. */
CREATE FUNCTION quorum.check_config(kind text, name text, value text) RETURNS boolean
	AS 'MODULE_PATHNAME', 'quorum_check_config' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.check_config(text, text, text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.check_config(text, text, text) TO quorum_peer;
COMMENT ON FUNCTION quorum.check_config(text, text, text) IS
	'internal: raises an error if this node could not apply that change; false on a witness';

CREATE FUNCTION quorum.request_config(request text) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_request_config' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.request_config(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.request_config(text) TO quorum_peer;
COMMENT ON FUNCTION quorum.request_config(text) IS
	'internal: stores a change for which a superuser on another node is waiting';

/* ---- this server's own configuration ---- */

CREATE FUNCTION quorum.check_setting(name text, value text) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_check_setting' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.check_setting(text, text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.check_setting(text, text) TO quorum_admin;
COMMENT ON FUNCTION quorum.check_setting(text, text) IS
	'internal: raises an error if this server would not start or admit logins with the value; '
	'NULL is a reset';

/* A grant on pg_reload_conf() would be in every dump of the database, and only a superuser could restore it. */
CREATE FUNCTION quorum.reload_conf() RETURNS bool
	AS 'pg_reload_conf' LANGUAGE internal VOLATILE;
REVOKE ALL ON FUNCTION quorum.reload_conf() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.reload_conf() TO quorum_admin;
COMMENT ON FUNCTION quorum.reload_conf() IS
	'internal: makes this server reload its configuration files';

/* A session cannot see the server's value of a setting that its client, role or database sets. */
CREATE FUNCTION quorum.file_settings(OUT name text, OUT setting text) RETURNS SETOF record
	LANGUAGE sql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$
	SELECT DISTINCT ON (lower(f.name)) lower(f.name), f.setting
	FROM pg_file_settings AS f WHERE f.name IS NOT NULL ORDER BY lower(f.name), f.seqno DESC
$$;
REVOKE ALL ON FUNCTION quorum.file_settings() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.file_settings() TO pg_read_all_settings;
COMMENT ON FUNCTION quorum.file_settings() IS
	'internal: the last value of each setting in this server''s configuration files';

/*
 * For "quorumctl join" and "switchover".  The system views lose quotes and some options, so the
 * text is returned too.  It may contain an LDAP password, so the caller must be a role that could
 * also take a base backup.
 */
CREATE FUNCTION quorum.login_files(
	setting text, OUT path text, OUT content bytea, OUT is_loaded bool, OUT entries jsonb)
	RETURNS SETOF record
	LANGUAGE sql VOLATILE STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$
	SELECT file, pg_read_binary_file(file), (pg_stat_file(file)).modification <= pg_conf_load_time(), jsonb_agg(entry)
	FROM (SELECT to_jsonb(r) FROM pg_hba_file_rules AS r WHERE $1 = 'hba_file'
		  UNION ALL SELECT to_jsonb(m) FROM pg_ident_file_mappings AS m WHERE $1 = 'ident_file') AS e(entry),
		 coalesce(entry->>'file_name', current_setting($1)) AS file
	WHERE (SELECT rolreplication OR rolsuper FROM pg_roles WHERE rolname = session_user)
	GROUP BY file
$$;
REVOKE ALL ON FUNCTION quorum.login_files(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.login_files(text) TO quorum_peer;
COMMENT ON FUNCTION quorum.login_files(text) IS
	'internal: the text and the entries of hba_file or ident_file, and of each file that it '
	'includes';
