/*
 * pg_quorum--1.5--1.6.sql
 *	  What extension 1.6 changes in 1.5.  Each change is also in install/, so that a new installation
 *	  equals an updated one; see README.
 *
 * There is one section per subject, in alphabetical order, with its objects, comments and privileges.
 */
\echo Use "ALTER EXTENSION pg_quorum UPDATE TO '1.6'" to load this file. \quit

/* The server resets this at the end of the script. */
SET LOCAL search_path = pg_catalog, pg_temp;

/* ---- dump ---- */

/* Runs as the caller, who needs the privileges for doing the same with views and functions. */
CREATE FUNCTION quorum.check_dump_access(kind text, name text, restores bool) RETURNS bool
	LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	/* These rows reveal nothing, and a server that lacks them is only asked once more before it joins. */
	IF kind = 'upgraded_table' THEN
		RETURN NOT restores OR has_function_privilege('quorum.resume_tables(bool)', 'EXECUTE');
	ELSIF restores THEN
		IF has_function_privilege(CASE kind
				WHEN 'message' THEN 'quorum.send(text, jsonb, text, int, interval, int)'
				WHEN 'setting' THEN 'quorum.set(text, jsonb, bigint)'
				ELSE 'quorum.reserve_names(text, name)' END, 'EXECUTE') THEN
			RETURN true;
		END IF;
	ELSIF has_table_privilege('quorum.' || kind, 'SELECT') THEN
		RETURN true;
	ELSIF has_table_privilege(CASE kind WHEN 'message' THEN 'quorum.messages' ELSE 'quorum.settings' END, 'SELECT') THEN
		IF quorum.may_use_name(name) THEN
			RETURN true;
		END IF;
	END IF;
	RAISE EXCEPTION 'permission denied to % all queues, keys and name reservations',
		CASE WHEN restores THEN 'restore' ELSE 'dump' END
		USING ERRCODE = 'insufficient_privilege',
			HINT = 'Connect as a superuser, or leave them out with --exclude-schema=quorum.';
END
$$;
REVOKE ALL ON FUNCTION quorum.check_dump_access(text, text, bool) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.check_dump_access(text, text, bool) TO PUBLIC;
COMMENT ON FUNCTION quorum.check_dump_access(text, text, bool) IS
	'internal: refuses to dump or restore a row of the services that the caller may not use';

/*
 * Reservations come first, so that no restored name is unprotected for a moment.  "sent" keeps the
 * order of the messages, before all positions of any log.  OFFSET keeps the reader's conditions from
 * choosing the rows that are checked, which would reveal names.
 */
CREATE VIEW quorum.service_rows WITH (security_barrier) AS
	SELECT kind, name, data FROM (
		SELECT 'name_rule', prefix, jsonb_build_object('role_name', role_name) FROM quorum.name_rule
		UNION ALL
		SELECT 'setting', key, jsonb_build_object('value', value, 'version', version)
		FROM quorum.setting WHERE key <> ''
		UNION ALL
		SELECT 'upgraded_table', table_id::text, '{}' FROM quorum.replicated_table
		WHERE schema_name <> 'quorum' AND EXISTS (SELECT FROM quorum.table_ddl WHERE table_id = 0)
		UNION ALL
		(SELECT 'message', queue, jsonb_build_object('id', id, 'state', state, 'priority', priority,
				'sent', sent - (SELECT max(sent) FROM quorum.message), 'not_before', not_before,
				'token', token, 'attempt', attempt, 'max_attempts', max_attempts)
			|| CASE WHEN body IS NULL THEN '{}' ELSE jsonb_build_object('body', body) END
		 FROM quorum.message ORDER BY sent, ctid)
	) AS r (kind, name, data)
	WHERE quorum.check_dump_access(kind, name, false) OFFSET 0;
REVOKE ALL ON quorum.service_rows FROM PUBLIC;
GRANT SELECT ON quorum.service_rows TO PUBLIC;
COMMENT ON VIEW quorum.service_rows IS 'internal: what pg_dump saves as quorum.service_dump';
COMMENT ON COLUMN quorum.service_rows.kind IS 'the table that the row is from';
COMMENT ON COLUMN quorum.service_rows.name IS 'the prefix, key or queue';
COMMENT ON COLUMN quorum.service_rows.data IS 'the other columns';

/*
 * pg_dump refuses to read views, since their owners could have put them in place of tables.  This one
 * is the extension's own.  Older minor releases lack the setting.
 */
CREATE FUNCTION quorum.dump_services() RETURNS TABLE (kind text, name text, data jsonb)
	LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	restricted text := current_setting('restrict_nonsystem_relation_kind', true);
BEGIN
	PERFORM set_config('restrict_nonsystem_relation_kind', '', true) WHERE restricted <> '';
	RETURN QUERY TABLE quorum.service_rows;
	PERFORM set_config('restrict_nonsystem_relation_kind', restricted, true) WHERE restricted <> '';
END
$$;
REVOKE ALL ON FUNCTION quorum.dump_services() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.dump_services() TO PUBLIC;
COMMENT ON FUNCTION quorum.dump_services() IS 'internal: the view quorum.service_rows, for pg_dump';

/*
 * The public functions check the name and the sizes.  A message that was taken becomes ready, since
 * its consumer's work is not in the dump.  Tokens and versions never go back.
 */
CREATE FUNCTION quorum.restore_service_row() RETURNS trigger
	LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	highest CONSTANT bigint := 1::bigint << 62;
	d quorum.message;
BEGIN
	CASE NEW.kind
	WHEN 'name_rule' THEN
		PERFORM quorum.use_services();
		INSERT INTO quorum.name_rule VALUES (NEW.name, NEW.data ->> 'role_name') ON CONFLICT DO NOTHING;
	WHEN 'upgraded_table' THEN
		INSERT INTO quorum.upgraded_table VALUES (NEW.name::bigint) ON CONFLICT DO NOTHING;
	WHEN 'setting' THEN
		PERFORM quorum.set(NEW.name, NEW.data -> 'value');
		UPDATE quorum.setting SET version = (NEW.data ->> 'version')::bigint
			WHERE key = NEW.name AND (NEW.data ->> 'version')::bigint BETWEEN version AND highest;
	WHEN 'message' THEN
		d := jsonb_populate_record(d, NEW.data);
		d.id := quorum.send(NEW.name, NEW.data -> 'body', d.id, max_attempts => d.max_attempts);
		UPDATE quorum.message AS m
			SET state = CASE WHEN d.state IN ('done', 'dead') THEN d.state ELSE 'ready' END,
				priority = d.priority, sent = least(d.sent, 0), not_before = d.not_before,
				token = least(greatest(m.token, d.token, 0), highest), renewed = quorum.place(),
				attempt = d.attempt, max_attempts = d.max_attempts, body = NEW.data -> 'body'
			WHERE m.queue = NEW.name AND m.id = d.id;
	END CASE;
	RETURN NULL;
END
$$;
REVOKE ALL ON FUNCTION quorum.restore_service_row() FROM PUBLIC;
COMMENT ON FUNCTION quorum.restore_service_row() IS
	'internal: stores a restored message, key or name reservation';

CREATE TABLE quorum.service_dump
(
	kind text,
	name text COLLATE "C",
	data jsonb,
	CONSTRAINT stays_empty CHECK (false)
);
CREATE TRIGGER restore BEFORE INSERT ON quorum.service_dump FOR EACH ROW
	WHEN (quorum.check_dump_access(NEW.kind, NEW.name, true))
	EXECUTE FUNCTION quorum.restore_service_row();
ALTER TABLE quorum.service_dump ENABLE ALWAYS TRIGGER restore;
REVOKE ALL ON quorum.service_dump FROM PUBLIC;
GRANT SELECT, INSERT ON quorum.service_dump TO PUBLIC;
COMMENT ON TABLE quorum.service_dump IS
	'internal: always empty; stands for the queues, keys and name reservations in a dump';
COMMENT ON COLUMN quorum.service_dump.kind IS 'the table that the row is for';
COMMENT ON COLUMN quorum.service_dump.name IS 'the prefix, key or queue';
COMMENT ON COLUMN quorum.service_dump.data IS 'the other columns';

/* pg_dump appends this text to its SELECT from the table. */
SELECT pg_catalog.pg_extension_config_dump('quorum.service_dump',
	'WHERE false UNION ALL SELECT kind, name, data FROM quorum.dump_services()');

/* ---- foreign keys ---- */

/* Written by apply, for the foreign keys of this node's own tables (src/base/catalog/referenced_tables.h). */
CREATE TABLE quorum.doubtful_table
(
	relation oid NOT NULL
);
ALTER TABLE quorum.doubtful_table REPLICA IDENTITY FULL;
REVOKE ALL ON quorum.doubtful_table FROM PUBLIC;
COMMENT ON TABLE quorum.doubtful_table IS
	'internal: marked tables that may have lost keys which local rows reference; never write to it';
COMMENT ON COLUMN quorum.doubtful_table.relation IS 'the marked table';

/*
 * Release 1.5 could not tell which of its pending notes should delete rows, and has left orphans besides.
 * So no note is run, and each referenced table is searched for orphans.
 */
INSERT INTO quorum.doubtful_table
	SELECT DISTINCT confrelid FROM pg_constraint
	WHERE confrelid IN (SELECT relation FROM quorum.replicated_table)
		AND conrelid NOT IN (SELECT relation FROM quorum.replicated_table);
DROP TABLE quorum.removed_key;

DROP FUNCTION quorum.resync(text, bool);
CREATE FUNCTION quorum.resync(donor text DEFAULT NULL, drop_local_objects bool DEFAULT false,
							  keep_references bool DEFAULT false)
	RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_resync' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.resync(text, bool, bool) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.resync(text, bool, bool) TO quorum_admin;
COMMENT ON FUNCTION quorum.resync(text, bool, bool) IS
	'replaces this node''s replicated definitions and rows with those of another node';

/* ---- overwrite ---- */

/* No command renames a parameter, and a new function would lack the administrator's grants. */
UPDATE pg_proc
	SET proargnames = array_replace(array_replace(proargnames, 'keep_rows', 'overwrite'),
									'discard', 'overwrite')
	WHERE pronamespace = 'quorum'::regnamespace AND proargnames && '{keep_rows, discard}';

COMMENT ON FUNCTION quorum.join(text, text, text, text, bool, bool) IS
	'joins this server to the cluster at via, whose nodes log in with this password; overwrite '
	'replaces its rows in replicated tables with the cluster''s';
COMMENT ON FUNCTION quorum.join_cluster(text, text, text, bool, bool) IS
	'joins this server to the cluster at via, and waits until it has caught up; overwrite '
	'replaces its rows in replicated tables with the cluster''s';

/* ---- a region's failover, and the peers' password ---- */

CREATE FUNCTION quorum.replace_node(
	node_name text, conninfo text, via text, password text, as_voter bool DEFAULT true)
	RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_replace_node' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.replace_node(text, text, text, text, bool) FROM PUBLIC;
COMMENT ON FUNCTION quorum.replace_node(text, text, text, text, bool) IS
	'makes this promoted standby or restored backup the member of that name, in the place of its '
	'old server; can be repeated';

CREATE FUNCTION quorum.set_peer_password(password text, role_name text DEFAULT NULL) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_set_peer_password' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.set_peer_password(text, text) FROM PUBLIC;
COMMENT ON FUNCTION quorum.set_peer_password(text, text) IS
	'stores the password with which this node logs in to the others; sets up the role if it is a '
	'new one';

COMMENT ON FUNCTION quorum.allow_peer(text) IS
	'internal: lets this server use its own password for the role that a joining node names';

/* ---- rules ---- */

CREATE FUNCTION quorum.align_rules(relation regclass DEFAULT NULL) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_align_rules' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.align_rules(regclass) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.align_rules(regclass) TO quorum_admin;
COMMENT ON FUNCTION quorum.align_rules(regclass) IS
	'gives all nodes this node''s owner, privileges, policies and triggers of a marked table, or of '
	'all marked tables';

/* ---- configuration ---- */

/* A grant on pg_reload_conf() would be in every dump of the database, and only a superuser could restore it. */
CREATE FUNCTION quorum.reload_conf() RETURNS bool
	AS 'pg_reload_conf' LANGUAGE internal VOLATILE;
REVOKE ALL ON FUNCTION quorum.reload_conf() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.reload_conf() TO quorum_admin;
COMMENT ON FUNCTION quorum.reload_conf() IS
	'internal: makes this server reload its configuration files';

/* ---- superseded functions ---- */

CREATE OR REPLACE FUNCTION quorum.record_slots(report jsonb) RETURNS void
	LANGUAGE plpgsql VOLATILE STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	reporter int := report->>'node_id';
	own_lineage bigint := report->>'lineage';
BEGIN
	/* The first report only has the tables replicated.  Its node sends it again. */
	IF NOT EXISTS (SELECT FROM quorum.replicated_table WHERE relation = 'quorum.slot'::regclass) THEN
		LOCK TABLE quorum.slot IN SHARE ROW EXCLUSIVE MODE;
		PERFORM quorum.replicate(t) FROM unnest('{quorum.slot, quorum.node_slot}'::regclass[]) AS t
		WHERE t NOT IN (SELECT relation FROM quorum.replicated_table);
		RETURN;
	END IF;

	DELETE FROM quorum.slot
	WHERE slot_id IN (SELECT jsonb_array_elements_text(report->'dropped')::bigint);
	INSERT INTO quorum.slot
		SELECT slot_name, plugin, slot_id, own_lineage, confirmed_index, now()
		FROM jsonb_populate_recordset(NULL::quorum.slot, report->'created')
		ON CONFLICT DO NOTHING;
	UPDATE quorum.slot AS s SET confirmed_index = r.confirmed_index, confirmed_at = now()
	FROM jsonb_populate_recordset(NULL::quorum.slot, report->'advanced') AS r
	WHERE s.slot_id = r.slot_id AND s.confirmed_index < r.confirmed_index;

	DELETE FROM quorum.node_slot
	WHERE node_id = reporter OR lineage <> own_lineage
		OR node_id NOT IN (SELECT m.node_id FROM quorum.node_members() AS m);
	INSERT INTO quorum.node_slot
		SELECT reporter, slot_name, own_lineage, kind, plugin, active, first_index, retained_bytes,
			   problem, now()
		FROM jsonb_populate_recordset(NULL::quorum.node_slot, report->'node_slots')
		/* The last report of a worker that has ended may have committed since the DELETE began. */
		ON CONFLICT (node_id, slot_name, kind) DO UPDATE
		SET lineage = excluded.lineage, plugin = excluded.plugin, active = excluded.active,
			first_index = excluded.first_index, retained_bytes = excluded.retained_bytes,
			problem = excluded.problem, reported_at = excluded.reported_at;
END
$$;

DROP FUNCTION quorum.node_counters(), quorum.node_counters_1_1(), quorum.node_counters_1_2(),
	quorum.node_members_1_1(), quorum.node_members_1_2(), quorum.node_status_1_1(),
	quorum.node_status_1_2(), quorum.token_samples();

/* ---- suspension ---- */

ALTER TABLE quorum.suspended_table ADD is_upgraded boolean;
COMMENT ON COLUMN quorum.suspended_table.table_id IS
	'the number that the table had in the log; negative in the rows that follow an upgrade''s changes';
COMMENT ON COLUMN quorum.suspended_table.schema_name IS 'its schema when the row was added';
COMMENT ON COLUMN quorum.suspended_table.table_name IS 'its name then; empty if it is only referenced';
COMMENT ON COLUMN quorum.suspended_table.shared_checksum IS 'empty, unless release 1.5 has added the row';
COMMENT ON COLUMN quorum.suspended_table.own_checksum IS 'the same';
COMMENT ON COLUMN quorum.suspended_table.is_stale IS
	'this node may have skipped commits to the table, and lacks them until the resumption';
COMMENT ON COLUMN quorum.suspended_table.is_upgraded IS
	'true once a session with quorum.ddl set to local has committed here; null before';

DROP FUNCTION quorum.suspend_tables();

CREATE TABLE quorum.upgraded_table
(
	table_id bigint PRIMARY KEY
);
REVOKE ALL ON quorum.upgraded_table FROM PUBLIC;
COMMENT ON TABLE quorum.upgraded_table IS
	'internal: the tables whose upgrades a server outside the cluster has had; a join reads it';
COMMENT ON COLUMN quorum.upgraded_table.table_id IS 'the table''s number in the log; 0 stands for all tables';

CREATE FUNCTION quorum.suspend_tables(relations regclass[] DEFAULT NULL) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_suspend_tables' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.suspend_tables(regclass[]) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.suspend_tables(regclass[]) TO quorum_admin;
COMMENT ON FUNCTION quorum.suspend_tables(regclass[]) IS
	'freezes these marked tables, or all, on every node, so that an application can upgrade each copy';

COMMENT ON FUNCTION quorum.resume_tables(bool) IS
	'shares the suspended tables again; with overwrite, upgraded copies that have other rows get '
	'those of this node. On a server that has missed that call, confirms that it is upgraded';

CREATE OR REPLACE VIEW quorum.tables AS
	SELECT r.schema_name, r.table_name,
		   CASE WHEN h.quarantined_index IS NOT NULL THEN 'quarantined'
				WHEN r.state = 'a' THEN 'active' ELSE 'copying' END AS state,
		   r.row_count,
		   CASE WHEN c.reltuples >= 0 THEN c.reltuples::bigint END AS estimated_rows,
		   m.node_name AS origin_node,
		   r.activated_index, r.table_id
	FROM quorum.replicated_table r
		 LEFT JOIN pg_catalog.pg_class c ON c.oid = r.relation
		 LEFT JOIN quorum.table_health h ON h.table_id = r.table_id
		 LEFT JOIN quorum.node_members() m ON m.node_id = r.origin_node
	UNION ALL
	SELECT s.schema_name, s.table_name, 'suspended', NULL, NULL, NULL, NULL, s.table_id
	FROM quorum.suspended_table s WHERE s.table_id >= 0;

/* ---- table definitions ---- */

CREATE OR REPLACE FUNCTION quorum.table_definition(relation regclass) RETURNS text
	LANGUAGE plpgsql STABLE STRICT SET search_path = pg_catalog, pg_temp SET datestyle = 'ISO, YMD'
	SET intervalstyle = 'postgres' SET timezone = 'UTC' SET extra_float_digits = 3
	SET lc_monetary = 'C' SET bytea_output = 'hex' SET xmlbinary = 'base64'
	SET quote_all_identifiers = off SET standard_conforming_strings = on
	SET plan_cache_mode = force_generic_plan
AS $$
#variable_conflict use_column
BEGIN RETURN (
	WITH this AS (
		SELECT c.oid, n.nspname, format('%I.%I', n.nspname, c.relname) AS name, c.relowner, c.relacl,
			   c.relrowsecurity, c.relforcerowsecurity, am.amname,
			   coalesce(' WITH (' || array_to_string(c.reloptions, ', ') || ')', '') AS options
		FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace JOIN pg_am am ON am.oid = c.relam
		WHERE c.oid = relation
	), owned_sequence AS (
		SELECT format('%I.%I', n.nspname, c.relname) AS name, c.relacl, s.seqtypid, a.attname, a.attnum, a.attidentity,
			   format('START WITH %s INCREMENT BY %s MINVALUE %s MAXVALUE %s CACHE %s %s',
					  CASE WHEN is_share
						   THEN greatest(s.seqmin, s.seqstart - ((s.seqstart % s.seqincrement - s.seqmax % s.seqincrement) % s.seqincrement + s.seqincrement) % s.seqincrement)
						   ELSE s.seqstart END,
					  CASE WHEN is_share THEN 1 ELSE s.seqincrement END, s.seqmin, CASE WHEN is_share THEN highest ELSE s.seqmax END,
					  s.seqcache, CASE WHEN s.seqcycle THEN 'CYCLE' ELSE 'NO CYCLE' END) AS options
		FROM pg_depend d
			 JOIN pg_sequence s ON s.seqrelid = d.objid
			 CROSS JOIN LATERAL (SELECT CASE s.seqtypid WHEN 'int2'::regtype THEN 32767 WHEN 'int4'::regtype THEN 2147483647
												ELSE 9223372036854775807 END AS highest) AS type
			 CROSS JOIN LATERAL (SELECT CASE WHEN s.seqincrement IN (2, 4, 8, 16) AND NOT s.seqcycle
											 THEN s.seqmax BETWEEN highest - s.seqincrement AND highest - 1 ELSE false END AS is_share) AS share
			 JOIN pg_class c ON c.oid = d.objid
			 JOIN pg_namespace n ON n.oid = c.relnamespace
			 JOIN pg_attribute a ON a.attrelid = d.refobjid AND a.attnum = d.refobjsubid
		WHERE d.classid = 'pg_class'::regclass AND d.refclassid = 'pg_class'::regclass
		  AND d.refobjid = relation AND d.deptype IN ('a', 'i')
	), unvalidated AS (
		SELECT conname, pg_get_constraintdef(oid) AS definition
		FROM pg_constraint
		WHERE conrelid = relation AND contype IN ('c', 'n') AND NOT convalidated
	), column_line AS (
		SELECT a.attnum,
			   format('%I %s', a.attname, format_type(a.atttypid, a.atttypmod))
			   || CASE WHEN a.attcollation <> 0 AND a.attcollation <> t.typcollation
					   THEN (SELECT format(' COLLATE %I.%I', n.nspname, c.collname)
							 FROM pg_collation c JOIN pg_namespace n ON n.oid = c.collnamespace
							 WHERE c.oid = a.attcollation)
					   ELSE '' END
			   || CASE WHEN a.attgenerated <> ''
					   THEN format(' GENERATED ALWAYS AS (%s) %s', pg_get_expr(d.adbin, d.adrelid), CASE a.attgenerated WHEN 's' THEN 'STORED' ELSE 'VIRTUAL' END)
					   WHEN d.adbin IS NOT NULL THEN ' DEFAULT ' || pg_get_expr(d.adbin, d.adrelid)
					   WHEN a.attidentity <> ''
					   THEN format(' GENERATED %s AS IDENTITY (SEQUENCE NAME %s %s)',
								   CASE a.attidentity WHEN 'a' THEN 'ALWAYS' ELSE 'BY DEFAULT' END, s.name, s.options)
					   ELSE '' END
			   || CASE WHEN NOT a.attnotnull OR NOT k.convalidated THEN ''
					   ELSE concat(' CONSTRAINT ' || quote_ident(k.conname), ' NOT NULL') END AS line
		FROM pg_attribute a
			 JOIN pg_type t ON t.oid = a.atttypid
			 LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
			 LEFT JOIN owned_sequence s ON s.attnum = a.attnum AND a.attidentity <> ''
			 LEFT JOIN pg_constraint k ON k.conrelid = relation AND k.contype = 'n' AND k.conkey = ARRAY[a.attnum]
		WHERE a.attrelid = relation AND a.attnum > 0 AND NOT a.attisdropped
	), policy AS (
		SELECT p.*, (SELECT string_agg(CASE WHEN r.oid = 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(r.oid)) END, ', ')
					 FROM unnest(p.polroles) AS r(oid)) AS roles
		FROM pg_policy p
		WHERE p.polrelid = relation
	), given AS (
		SELECT 'TABLE ' || name AS object, '' AS columns, x.*
		FROM this, aclexplode(relacl) AS x
		UNION ALL
		SELECT 'SEQUENCE ' || name, '', x.*
		FROM owned_sequence, aclexplode(relacl) AS x
		UNION ALL
		SELECT 'TABLE ' || this.name, format(' (%I)', a.attname), x.*
		FROM this, pg_attribute a, aclexplode(a.attacl) AS x
		WHERE a.attrelid = relation AND a.attnum > 0 AND NOT a.attisdropped
	), check_line AS (
		SELECT conname, format('CONSTRAINT %I %s', conname, pg_get_constraintdef(oid)) AS line
		FROM pg_constraint
		WHERE conrelid = relation AND contype = 'c' AND convalidated
	), grant_line AS (
		SELECT CASE WHEN g.grantee <> 0 THEN pg_get_userbyid(g.grantee) END AS role,
			   format('GRANT %s%s ON %s TO %s%s', g.privilege_type, g.columns, g.object,
					  CASE WHEN g.grantee = 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(g.grantee)) END,
					  CASE WHEN g.is_grantable AND g.grantee <> 0 THEN ' WITH GRANT OPTION' ELSE '' END) AS line
		FROM given g, this
		WHERE g.grantee <> this.relowner
	), statement(part, place, line) AS (
		SELECT 0, 0, 'SET LOCAL search_path = pg_catalog, pg_temp'
		UNION ALL
		SELECT 1, 0, format('CREATE SCHEMA IF NOT EXISTS %I', nspname) FROM this WHERE nspname <> 'public'
		UNION ALL
		SELECT 2, attnum, format('CREATE SEQUENCE %s AS %s %s', name, format_type(seqtypid, NULL), options)
		FROM owned_sequence
		WHERE attidentity = ''
		UNION ALL
		SELECT 3, 0, format(E'CREATE TABLE %s (\n\t%s\n) USING %I%s', this.name,
							(SELECT string_agg(line, E',\n\t' ORDER BY place, attnum, conname COLLATE "C")
							 FROM (SELECT 1 AS place, attnum, NULL::name AS conname, line FROM column_line
								   UNION ALL
								   SELECT 2, 0, conname, line FROM check_line) AS lines), this.amname, this.options)
		FROM this
		UNION ALL
		SELECT 4, attnum, format('ALTER SEQUENCE %s OWNED BY %s.%I', owned_sequence.name, this.name, attname)
		FROM owned_sequence, this
		WHERE attidentity = ''
		UNION ALL
		SELECT 5, 0, format('DO %L', format(E'BEGIN\nIF EXISTS (SELECT FROM pg_catalog.pg_roles WHERE rolname = %L%s) THEN ALTER TABLE %s OWNER TO %I; END IF;\nEND',
											pg_get_userbyid(relowner),
											CASE WHEN (SELECT rolsuper FROM pg_roles WHERE oid = relowner) THEN '' ELSE ' AND NOT rolsuper' END, name, pg_get_userbyid(relowner)))
		FROM this
		UNION ALL
		SELECT CASE contype WHEN 'p' THEN 6 WHEN 'u' THEN 7 ELSE 9 END, 0,
			   format('ALTER TABLE ONLY %s ADD CONSTRAINT %I %s', this.name, conname, pg_get_constraintdef(c.oid))
		FROM pg_constraint c, this
		WHERE c.conrelid = relation AND c.contype IN ('p', 'u', 'f')
		UNION ALL
		SELECT 9, 0, format('ALTER TABLE ONLY %s ADD CONSTRAINT %I %s', this.name, conname, definition)
		FROM unvalidated, this
		UNION ALL
		SELECT 8, 0, pg_get_indexdef(i.indexrelid)
		FROM pg_index i
		WHERE i.indrelid = relation AND i.indisvalid
		  AND NOT EXISTS (SELECT FROM pg_constraint c WHERE c.conindid = i.indexrelid AND c.contype IN ('p', 'u'))
		UNION ALL
		SELECT 10, 0, pg_get_triggerdef(t.oid)
			   || CASE WHEN t.tgenabled = 'D' THEN format(E';\nALTER TABLE %s DISABLE TRIGGER %I', this.name, t.tgname) ELSE '' END
		FROM pg_trigger t, this
		WHERE t.tgrelid = relation AND NOT t.tgisinternal AND t.tgname NOT IN ('!quorum_capture', '!quorum_truncate')
		UNION ALL
		SELECT 11, 0, format('ALTER TABLE %s ENABLE ROW LEVEL SECURITY', name) FROM this WHERE relrowsecurity
		UNION ALL
		SELECT 11, 0, format('ALTER TABLE %s FORCE ROW LEVEL SECURITY', name) FROM this WHERE relforcerowsecurity
		UNION ALL
		SELECT 12, 0, format('CREATE POLICY %I ON %s AS %s FOR %s TO %s%s%s', p.polname, this.name,
							 CASE WHEN p.polpermissive THEN 'PERMISSIVE' ELSE 'RESTRICTIVE' END,
							 CASE p.polcmd WHEN 'r' THEN 'SELECT' WHEN 'a' THEN 'INSERT' WHEN 'w' THEN 'UPDATE' WHEN 'd' THEN 'DELETE' ELSE 'ALL' END,
							 p.roles,
							 coalesce(' USING (' || pg_get_expr(p.polqual, p.polrelid) || ')', ''),
							 coalesce(' WITH CHECK (' || pg_get_expr(p.polwithcheck, p.polrelid) || ')', ''))
		FROM policy p, this
		UNION ALL
		SELECT 13, 0, format('COMMENT ON TABLE %s IS %L', name, obj_description(relation, 'pg_class'))
		FROM this
		WHERE obj_description(relation, 'pg_class') IS NOT NULL
		UNION ALL
		SELECT 13, a.attnum, format('COMMENT ON COLUMN %s.%I IS %L', this.name, a.attname, col_description(relation, a.attnum))
		FROM pg_attribute a, this
		WHERE a.attrelid = relation AND a.attnum > 0 AND NOT a.attisdropped AND col_description(relation, a.attnum) IS NOT NULL
		UNION ALL
		SELECT 14, 0, format('DO %L', E'BEGIN\n' || string_agg(
						CASE WHEN role IS NULL THEN line
							 ELSE format('IF EXISTS (SELECT FROM pg_catalog.pg_roles WHERE rolname = %L) THEN %s; END IF', role, line) END
						|| E';\n', '' ORDER BY line COLLATE "C") || 'END')
		FROM grant_line
		HAVING count(*) > 0
	)
	SELECT string_agg(line || ';', E'\n' ORDER BY part, place, line COLLATE "C") FROM statement
); END
$$;

/* ---- voters ---- */

CREATE FUNCTION quorum.wants_vote() RETURNS boolean
	AS 'MODULE_PATHNAME', 'quorum_wants_vote' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.wants_vote() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.wants_vote() TO quorum_peer;
COMMENT ON FUNCTION quorum.wants_vote() IS
	'internal: whether this node has joined to become a voter once there are three nodes';

/* ---- prepared transactions in doubt ---- */

CREATE TABLE quorum.early_commit
(
	number    bigint PRIMARY KEY,
	log_index bigint NOT NULL
);
REVOKE ALL ON quorum.early_commit FROM PUBLIC;
COMMENT ON TABLE quorum.early_commit IS
	'internal: prepared transactions that were committed before the position has reached their '
	'entries; never write to it';
COMMENT ON COLUMN quorum.early_commit.number IS 'the random number in its name and in its entry';
COMMENT ON COLUMN quorum.early_commit.log_index IS 'of its entry; 0 if that is not known';

CREATE FUNCTION quorum.commit_verdict(cluster_id bigint, origin bigint, number bigint, after_index bigint)
	RETURNS bigint
	AS 'MODULE_PATHNAME', 'quorum_commit_verdict' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.commit_verdict(bigint, bigint, bigint, bigint) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.commit_verdict(bigint, bigint, bigint, bigint) TO quorum_peer, quorum_admin;
COMMENT ON FUNCTION quorum.commit_verdict(bigint, bigint, bigint, bigint) IS
	'internal: the log index at which a prepared transaction took effect, 0 if it never will, or '
	'NULL if that is not known; an undecided transaction is canceled';

CREATE FUNCTION quorum.end_commit_in_doubt(name text, commit bool) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_end_commit_in_doubt' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.end_commit_in_doubt(text, bool) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.end_commit_in_doubt(text, bool) TO quorum_admin;
COMMENT ON FUNCTION quorum.end_commit_in_doubt(text, bool) IS
	'commits or rolls back a prepared transaction of this server whose outcome no member can tell';
