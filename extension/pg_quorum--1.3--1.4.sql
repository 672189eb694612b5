/*
 * pg_quorum--1.3--1.4.sql
 *	  What extension 1.4 adds to 1.3.  Each change is also in install/, so that a new installation
 *	  equals an updated one; see README.
 *
 * A node's library is replaced before its extension is updated, so the library also serves databases
 * at earlier versions, and other nodes may be at those versions:
 *	- A C function that a released script names keeps its arguments and result columns.  A variant
 *	  with more of them is a new function, with the suffix _1_4.
 *	- A view gets new columns at its end, by CREATE OR REPLACE VIEW, which keeps its privileges and
 *	  the objects that depend on it.
 *	- PUBLIC may execute a new function until its section revokes that.
 *
 * There is one section per subject, in alphabetical order, with its objects, comments and privileges.
 */
\echo Use "ALTER EXTENSION pg_quorum UPDATE TO '1.4'" to load this file. \quit

/* The server resets this at the end of the script. */
SET LOCAL search_path = pg_catalog, pg_temp;

/* ---- cluster slots ---- */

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
		OR node_id NOT IN (SELECT m.node_id FROM quorum.node_members_1_2() AS m);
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

/* ---- configuration ---- */

ALTER FUNCTION quorum.check_setting(text, text) CALLED ON NULL INPUT;
COMMENT ON FUNCTION quorum.check_setting(text, text)
	IS 'internal: raises an error if this server would not start or admit logins with the value; NULL is a reset';

/* ---- default privileges ---- */

/*
 * The released scripts do not say what PUBLIC may do with these objects, so ALTER DEFAULT PRIVILEGES
 * decided it.  Without such defaults nothing is changed, and an update keeps what users have granted
 * or revoked.
 */
DO $$
DECLARE
	owners oid[] := ARRAY(SELECT relowner FROM pg_class WHERE relnamespace = 'quorum'::regnamespace);
BEGIN
	IF EXISTS (SELECT FROM pg_default_acl, aclexplode(defaclacl)
			   WHERE defaclrole = ANY (owners) AND defaclobjtype = 'r' AND grantee = 0
				   AND defaclnamespace IN (0, 'quorum'::regnamespace::oid)) THEN
		REVOKE ALL ON quorum.config_item, quorum.configuration, quorum.position_ring, quorum.progress,
			quorum.databases, quorum.log_holds, quorum.peers, quorum.problems, quorum.slots FROM PUBLIC;
		GRANT SELECT ON quorum.databases, quorum.log_holds, quorum.peers, quorum.problems, quorum.slots TO PUBLIC;
	END IF;
	IF EXISTS (SELECT FROM pg_default_acl
			   WHERE defaclrole = ANY (owners) AND defaclobjtype = 'f' AND defaclnamespace = 0
				   AND 0 NOT IN (SELECT grantee FROM aclexplode(defaclacl))) THEN
		GRANT EXECUTE ON FUNCTION quorum.connection_string(text), quorum.current_position(), quorum.is_ready(),
			quorum.is_writer(), quorum.keep_rows_local(regclass), quorum.replicate_rows(regclass),
			quorum.node_capture(), quorum.node_counters_1_1(), quorum.node_counters_1_2(), quorum.node_databases(),
			quorum.node_log_holds(), quorum.node_members_1_1(), quorum.node_members_1_2(), quorum.node_peers(),
			quorum.node_problems(), quorum.node_slots(), quorum.node_status_1_1(), quorum.node_status_1_2()
			TO PUBLIC;
	END IF;
END
$$;

/* ---- healing ---- */

CREATE FUNCTION quorum.local_data(database oid) RETURNS text
	AS 'MODULE_PATHNAME', 'quorum_local_data' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.local_data(oid)
	IS 'internal: something in that database that only this node has, even if it allows no connections; or NULL';
REVOKE ALL ON FUNCTION quorum.local_data(oid) FROM PUBLIC;

/* ---- joins ---- */

CREATE FUNCTION quorum.check_join(node_name text, conninfo text, via text) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_check_join' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.check_join(text, text, text) IS
	'internal: raises the error that a join would, as far as a standby can tell before its promotion';
REVOKE ALL ON FUNCTION quorum.check_join(text, text, text) FROM PUBLIC;

/* ---- key-value store ---- */

/* The row of quorum.setting with the empty key holds an offset for new versions; see key_versions.c. */

CREATE FUNCTION quorum.next_key_version() RETURNS bigint
	AS 'MODULE_PATHNAME', 'quorum_next_key_version' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.next_key_version() IS 'internal: a version above that of every deleted key';
REVOKE ALL ON FUNCTION quorum.next_key_version() FROM PUBLIC;

CREATE OR REPLACE FUNCTION quorum.set(key text, value jsonb, version bigint DEFAULT NULL) RETURNS bigint
	LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
	AS $$
DECLARE
	next bigint;
	new_version bigint;
BEGIN
	key := quorum.use_name(key, 'setting');
	next := quorum.next_key_version();
	IF value IS NULL THEN
		DELETE FROM quorum.setting AS s WHERE s.key = set.key AND s.version = coalesce(set.version, s.version)
			RETURNING s.version + 1 INTO new_version;
		IF NOT FOUND AND coalesce(version, 0) = 0 AND NOT EXISTS (SELECT FROM quorum.setting AS s WHERE s.key = set.key) THEN
			new_version := next;
		END IF;
	ELSIF version <> 0 THEN
		UPDATE quorum.setting AS s SET value = set.value, version = greatest(next, s.version + 1)
			WHERE s.key = set.key AND s.version = set.version RETURNING s.version INTO new_version;
	ELSIF version = 0 THEN
		INSERT INTO quorum.setting AS s VALUES (key, value, next) ON CONFLICT DO NOTHING RETURNING s.version INTO new_version;
	ELSE
		INSERT INTO quorum.setting AS s VALUES (key, value, next)
			ON CONFLICT ON CONSTRAINT setting_pkey DO UPDATE SET value = excluded.value, version = greatest(excluded.version, s.version + 1)
			RETURNING s.version INTO new_version;
	END IF;
	IF new_version IS NULL THEN
		RAISE EXCEPTION 'setting "%" does not have version % any more', key, version
			USING ERRCODE = 'Q0001', HINT = 'Another transaction has changed the key. Read it again before you retry.';
	END IF;

	/* Until this transaction held the key, others could create, change and delete it. */
	next := quorum.next_key_version();
	IF value IS NOT NULL AND new_version < next THEN
		UPDATE quorum.setting AS s SET version = next WHERE s.key = set.key;
	ELSIF value IS NULL AND new_version > next THEN
		INSERT INTO quorum.setting AS s VALUES ('', 'null', new_version - next)
			ON CONFLICT ON CONSTRAINT setting_pkey DO UPDATE SET version = s.version + excluded.version;
	END IF;
	RETURN greatest(new_version, next);
END
$$;

CREATE OR REPLACE FUNCTION quorum.get(key text) RETURNS jsonb
	LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
	AS $$
BEGIN
	IF NOT quorum.may_use_name(key) THEN
		RAISE EXCEPTION 'permission denied for setting "%"', key USING ERRCODE = 'insufficient_privilege';
	END IF;
	RETURN (SELECT s.value FROM quorum.setting AS s WHERE s.key = get.key AND s.key <> '');
END
$$;

CREATE OR REPLACE VIEW quorum.settings WITH (security_barrier) AS
	SELECT key, value, version FROM quorum.setting WHERE key <> '' AND quorum.may_use_name(key);
COMMENT ON COLUMN quorum.setting.version IS 'grows with each change; for the empty key, the offset of new versions';

/* ---- leaving and rejoining ---- */

CREATE PROCEDURE quorum.rejoin_cluster(node_name text, conninfo text, via text, as_voter bool DEFAULT true)
	AS 'MODULE_PATHNAME', 'quorum_rejoin_cluster' LANGUAGE C;
COMMENT ON PROCEDURE quorum.rejoin_cluster(text, text, text, bool) IS
	'replaces this node by a new member of the cluster at via; keeps the rows that match the cluster''s, '
	'deletes all others, and refuses writes meanwhile';

CREATE FUNCTION quorum.release_server() RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_release_server' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.release_server() IS
	'lets a server that has left its cluster look like a primary again';

REVOKE ALL ON ROUTINE quorum.rejoin_cluster(text, text, text, bool), quorum.release_server() FROM PUBLIC;
GRANT EXECUTE ON ROUTINE quorum.rejoin_cluster(text, text, text, bool), quorum.release_server() TO quorum_admin;

/* ---- links ---- */

CREATE FUNCTION quorum.node_identity(OUT cluster_id bigint, OUT is_witness bool)
	AS 'MODULE_PATHNAME', 'quorum_node_identity' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.node_identity() IS 'internal: the cluster of this node, and whether it is a witness';
REVOKE ALL ON FUNCTION quorum.node_identity() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.node_identity() TO quorum_admin, quorum_peer;

/* ---- login rules ---- */

/*
 * For "quorumctl join" and "switchover".  The views lose quotes and some options, so the text comes too.
 * It may have an LDAP password, so the caller must be a role that may also take a base backup.
 */
CREATE FUNCTION quorum.login_files(setting text, OUT path text, OUT content bytea, OUT is_loaded bool,
								   OUT entries jsonb) RETURNS SETOF record
	LANGUAGE sql VOLATILE STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$
	SELECT file, pg_read_binary_file(file), (pg_stat_file(file)).modification <= pg_conf_load_time(), jsonb_agg(entry)
	FROM (SELECT to_jsonb(r) FROM pg_hba_file_rules AS r WHERE $1 = 'hba_file'
		  UNION ALL SELECT to_jsonb(m) FROM pg_ident_file_mappings AS m WHERE $1 = 'ident_file') AS e(entry),
		 coalesce(entry->>'file_name', current_setting($1)) AS file
	WHERE (SELECT rolreplication OR rolsuper FROM pg_roles WHERE rolname = session_user)
	GROUP BY file
$$;
COMMENT ON FUNCTION quorum.login_files(text)
	IS 'internal: the text and the entries of hba_file or ident_file, and of each file that it includes';
REVOKE ALL ON FUNCTION quorum.login_files(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.login_files(text) TO quorum_peer;

/* ---- marked tables: DDL ---- */

CREATE TABLE quorum.table_ddl
(
	change_id	bigint NOT NULL,
	table_id	bigint NOT NULL,
	previous	bigint NOT NULL,
	place		bigint NOT NULL,
	origin_node bigint NOT NULL,
	statement	text NOT NULL,
	log_format	integer NOT NULL,
	record		bytea NOT NULL,
	PRIMARY KEY (table_id, place)
);
CREATE INDEX ON quorum.table_ddl (place);
COMMENT ON TABLE quorum.table_ddl IS 'internal: the markings and the DDL of marked tables, which a resync replays';
COMMENT ON COLUMN quorum.table_ddl.change_id IS 'a random number, the same on all nodes; 0 for a marking';
COMMENT ON COLUMN quorum.table_ddl.table_id IS 'the table; a statement on several has a row for each';
COMMENT ON COLUMN quorum.table_ddl.previous IS 'the change_id of the statement before it on that table, or 0';
COMMENT ON COLUMN quorum.table_ddl.place IS 'the order in which this node has run the statements';
COMMENT ON COLUMN quorum.table_ddl.origin_node IS 'the node on which a client ran the statement';
COMMENT ON COLUMN quorum.table_ddl.statement IS 'the text of the statement';
COMMENT ON COLUMN quorum.table_ddl.record IS 'the statement as it was in the log';
COMMENT ON COLUMN quorum.table_ddl.log_format IS 'the log format that is needed to read the record';
REVOKE ALL ON quorum.table_ddl FROM PUBLIC;
GRANT SELECT ON quorum.table_ddl TO quorum_peer;
GRANT SELECT (change_id, table_id) ON quorum.table_ddl TO quorum_admin;	/* for the checks before a join */

CREATE FUNCTION quorum.hold_definition(relation regclass) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_hold_definition' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.hold_definition(regclass) IS
	'internal: keeps a replicated table from being altered while a joining node reads its definition';
REVOKE ALL ON FUNCTION quorum.hold_definition(regclass) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.hold_definition(regclass) TO quorum_admin;

/* ---- marked tables: marking ---- */

CREATE FUNCTION quorum.replicate_tables(relations regclass[], overwrite boolean DEFAULT false) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_replicate_tables' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.replicate_tables(regclass[], boolean) IS
	'replicates several tables at once; with overwrite, copies that have other rows get those of this node';

-- Like quorum.check_replicate(), this gives quorum_peer nothing that the log would not.
CREATE FUNCTION quorum.check_marking(origin_node int, lock_timeout_ms int, request bytea,
									 OUT refusal text, OUT has_copy boolean, OUT row_count bigint, OUT buckets bytea,
									 OUT sequences bytea, OUT referencing text, OUT access text) RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_check_marking' LANGUAGE C VOLATILE STRICT
	SECURITY DEFINER SET search_path = pg_catalog, pg_temp;
COMMENT ON FUNCTION quorum.check_marking(int, int, bytea) IS
	'internal: compares this node''s copies with the tables that another node marks, and locks them';

REVOKE ALL ON FUNCTION quorum.replicate_tables(regclass[], boolean), quorum.check_marking(int, int, bytea) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.replicate_tables(regclass[], boolean) TO quorum_admin;
GRANT EXECUTE ON FUNCTION quorum.check_marking(int, int, bytea) TO quorum_peer;

/* The definition now has the names of NOT NULL constraints. */
CREATE OR REPLACE FUNCTION quorum.table_definition(relation regclass) RETURNS text
	LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp SET datestyle = 'ISO, YMD'
	SET intervalstyle = 'postgres' SET timezone = 'UTC' SET extra_float_digits = 3
	SET lc_monetary = 'C' SET bytea_output = 'hex' SET xmlbinary = 'base64'
	SET quote_all_identifiers = off SET standard_conforming_strings = on
AS $$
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
	$$;

/* ---- views that are only created again ---- */

/* With the search path of the earlier scripts, a user's operator could become part of these two. */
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
		 LEFT JOIN quorum.node_members() m ON m.node_id = r.origin_node;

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
