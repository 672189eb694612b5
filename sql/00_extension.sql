-- A new extension and one that was updated from the first release are the same, and what users had built on the older one goes on working.
-- If a difference is listed, a change is missing in extension/install/ or in the newest update script.

-- A starting apply worker updates an old extension by itself, so let it finish its start.
DO $$
BEGIN
	WHILE NOT EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'quorum apply' AND wait_event_type = 'Extension') LOOP
		PERFORM pg_sleep(0.05), pg_stat_clear_snapshot();
	END LOOP;
END
$$;

-- All that belongs to the extension, as text without OIDs.  Catalog rows are taken whole, so that no attribute is forgotten.
CREATE VIEW extension_objects AS
	WITH RECURSIVE dependent (classid, objid) AS (
		SELECT tableoid, oid FROM pg_extension WHERE extname = 'pg_quorum'
		UNION
		SELECT d.classid, d.objid FROM dependent o JOIN pg_depend d ON (d.refclassid, d.refobjid) = (o.classid, o.objid)
	), member AS (
		SELECT classid, objid, pg_describe_object(classid, objid, 0) AS object
		FROM (TABLE dependent UNION ALL SELECT tableoid, oid FROM pg_authid WHERE rolname ~ '^quorum_') AS o
		WHERE (pg_identify_object(classid, objid, 0)).schema IS DISTINCT FROM 'pg_toast'
	), relation AS (
		SELECT c.*, m.object FROM member m JOIN pg_class c ON (c.tableoid, c.oid) = (m.classid, m.objid)
	), catalog_row (classid, objid, part, fields) AS (
		SELECT tableoid, oid, '', to_jsonb(e) || jsonb_build_object('extconfig', extconfig::regclass[]) FROM pg_extension e
		UNION ALL
		SELECT tableoid, oid, '', to_jsonb(n) FROM pg_namespace n
		UNION ALL
		SELECT tableoid, oid, '', to_jsonb(r) FROM pg_authid r
		UNION ALL
		SELECT tableoid, oid, '', to_jsonb(p) - '{pronamespace, proargdefaults, prosqlbody}'::text[]
			|| jsonb_build_object('definition', pg_get_functiondef(oid))
		FROM pg_proc p WHERE oid IN (SELECT objid FROM member)
		UNION ALL
		SELECT tableoid, oid, '', to_jsonb(c) - '{relnamespace, reltype, relfilenode, reltoastrelid, relfrozenxid, relminmxid}'::text[]
			- '{relpages, reltuples, relallvisible, relallfrozen}'::text[]	/* autovacuum sets these at any time */
			|| jsonb_build_object('view', pg_get_viewdef(oid), 'index', pg_get_indexdef(oid),
								  'toast', (SELECT ARRAY[t.reloptions::text] FROM pg_class t WHERE t.oid = c.reltoastrelid))
		FROM pg_class c WHERE oid IN (SELECT objid FROM member)
		UNION ALL
		SELECT 'pg_class'::regclass, attrelid, format('column %s ', attnum), to_jsonb(a) - 'attrelid'
		FROM pg_attribute a WHERE attrelid IN (SELECT objid FROM member) AND attnum > 0
		UNION ALL
		SELECT 'pg_class'::regclass, indexrelid, '', to_jsonb(i) - '{indexrelid, indrelid, indexprs, indpred}'::text[] FROM pg_index i
		UNION ALL
		SELECT 'pg_class'::regclass, seqrelid, '', to_jsonb(s) - 'seqrelid' FROM pg_sequence s
		UNION ALL
		SELECT tableoid, oid, '', to_jsonb(t) - '{typnamespace, typrelid, typelem, typarray, typdefaultbin}'::text[]
		FROM pg_type t WHERE oid IN (SELECT objid FROM member)
		UNION ALL
		SELECT tableoid, oid, '', jsonb_build_object('definition', pg_get_expr(adbin, adrelid)) FROM pg_attrdef
		UNION ALL
		SELECT tableoid, oid, '', jsonb_build_object('definition', pg_get_constraintdef(oid)) FROM pg_constraint
		UNION ALL
		SELECT tableoid, oid, '', jsonb_build_object('definition', pg_get_triggerdef(oid), 'enabled', tgenabled) FROM pg_trigger
		UNION ALL
		SELECT 'pg_class'::regclass, format('%I.%I', schemaname, tablename)::regclass, format('policy %s ', policyname), to_jsonb(p)
		FROM pg_policies p
		UNION ALL
		SELECT classoid, objoid, format('%s ', objsubid), to_jsonb(i) - 'objoid' FROM pg_init_privs i
		UNION ALL
		SELECT classoid, objoid, format('%s ', objsubid), jsonb_build_object('comment', description) FROM pg_description
		UNION ALL
		SELECT classoid, objoid, '', jsonb_build_object('comment', description) FROM pg_shdescription
		UNION ALL
		SELECT classoid, objoid, format('%s label ', objsubid), jsonb_build_object(provider, label) FROM pg_seclabels
		UNION ALL
		SELECT 'pg_authid'::regclass, setrole, '', jsonb_build_object('settings', setconfig) FROM pg_db_role_setting
		UNION ALL
		SELECT 'pg_authid'::regclass, member, '', jsonb_build_object('member of', roleid::regrole) FROM pg_auth_members
		UNION ALL
		SELECT 'pg_authid'::regclass, roleid, '', jsonb_build_object('member', member::regrole) FROM pg_auth_members
	)
	SELECT object, 'exists' AS property, '' AS value FROM member
	UNION ALL
	-- Some servers keep the WAL position of a column's last type change in its options.
	SELECT object, part || key, regexp_replace(value, 'pg_attver=\d+', 'pg_attver')
	FROM member JOIN catalog_row USING (classid, objid), jsonb_each_text(fields - 'oid')
	UNION ALL
	SELECT object, format('%s dependency %s', objsubid, deptype), pg_describe_object(refclassid, refobjid, refobjsubid)
	FROM member JOIN pg_depend USING (classid, objid)
	UNION ALL
	SELECT object, format('%s shared dependency %s', objsubid, deptype), pg_describe_object(refclassid, refobjid, 0)
	FROM member JOIN pg_shdepend USING (classid, objid)
	WHERE dbid = (SELECT oid FROM pg_database WHERE datname = current_database())
	UNION ALL
	SELECT object, 'rows', regexp_replace(query_to_xml(format('SELECT ctid, * FROM %s', oid::regclass), true, true, '')::text,
										  '[0-9a-f-]{36}', 'a random UUID', 'g')
	FROM relation WHERE relkind = 'r';

-- a_database_of_the_first_release_is_served_by_the_newest_library
CREATE EXTENSION pg_quorum VERSION '1.0';
SELECT * FROM quorum.status;
SELECT * FROM quorum.nodes;
SELECT count(*) FROM quorum.stats;

-- what_users_built_on_it_and_granted_stays
CREATE ROLE regress_monitor;
CREATE VIEW my_status AS SELECT * FROM quorum.status;
CREATE FUNCTION my_role() RETURNS text LANGUAGE sql BEGIN ATOMIC SELECT role FROM quorum.node_status(); END;
CREATE TABLE released_objects AS SELECT object FROM extension_objects WHERE property = 'exists';
GRANT SELECT ON quorum.log TO regress_monitor;
ALTER EXTENSION pg_quorum UPDATE;
SELECT * FROM my_status;
SELECT my_role();
SELECT has_table_privilege('regress_monitor', 'quorum.log', 'SELECT');
SELECT object FROM released_objects EXCEPT SELECT object FROM extension_objects ORDER BY 1;
REVOKE ALL ON quorum.log FROM regress_monitor;
DROP ROLE regress_monitor;
DROP VIEW my_status;
DROP FUNCTION my_role;

-- both_ways_lead_to_the_same_objects
-- The rows are compared further down, in transactions that no background worker can see.
CREATE TABLE updated AS SELECT * FROM extension_objects WHERE property <> 'rows';
DROP EXTENSION pg_quorum;
CREATE EXTENSION pg_quorum;
SELECT extversion FROM pg_extension WHERE extname = 'pg_quorum';
SELECT count(*) > 20000 AS they_are_compared FROM extension_objects;
SELECT 'updated' AS only_in, * FROM (TABLE updated EXCEPT TABLE extension_objects) AS u
UNION ALL
SELECT 'new', * FROM (TABLE extension_objects EXCEPT TABLE updated) AS n WHERE property <> 'rows';

-- a_new_installation_has_a_script_of_its_own
SELECT count(*) FROM pg_config c, pg_ls_dir(c.setting || '/extension') AS file, pg_extension
WHERE c.name = 'SHAREDIR' AND extname = 'pg_quorum' AND file = format('pg_quorum--%s.sql', extversion);
DROP EXTENSION pg_quorum;

-- The objects that these statements create.  Their effects are rolled back.
CREATE FUNCTION created_by(statements text) RETURNS SETOF extension_objects LANGUAGE plpgsql AS $$
BEGIN
	EXECUTE statements;
	RETURN QUERY TABLE extension_objects;
	RAISE SQLSTATE 'UNDO0';
EXCEPTION WHEN SQLSTATE 'UNDO0' THEN
	RETURN;
END
$$;
CREATE FUNCTION differences(preparation text) RETURNS TABLE (only_in text, object text, property text, value text) LANGUAGE sql AS $$
	WITH updated AS (SELECT * FROM created_by(preparation || '; CREATE EXTENSION pg_quorum VERSION "1.0"; ALTER EXTENSION pg_quorum UPDATE')),
		 new AS (SELECT * FROM created_by(preparation || '; CREATE EXTENSION pg_quorum'))
	SELECT 'updated', * FROM (TABLE updated EXCEPT ALL TABLE new) AS u
	UNION ALL
	SELECT 'new', * FROM (TABLE new EXCEPT ALL TABLE updated) AS n
$$;

-- both_ways_create_the_same_roles_and_rows
SELECT * FROM differences((SELECT string_agg(format('ALTER ROLE %I RENAME TO %I', rolname, 'regress_' || rolname), ';')
						   FROM pg_roles WHERE rolname ~ '^quorum_'));

-- default_privileges_have_the_same_effect_on_both
SELECT * FROM differences('ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO PUBLIC; ALTER DEFAULT PRIVILEGES GRANT ALL ON SCHEMAS TO PUBLIC;
						   ALTER DEFAULT PRIVILEGES REVOKE ALL ON FUNCTIONS FROM PUBLIC');

-- default_privileges_have_no_effect
CREATE ROLE regress_app;
SELECT * FROM created_by('ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO PUBLIC, regress_app;
	ALTER DEFAULT PRIVILEGES GRANT ALL ON SCHEMAS TO PUBLIC, regress_app; ALTER DEFAULT PRIVILEGES GRANT ALL ON TYPES TO regress_app;
	ALTER DEFAULT PRIVILEGES GRANT ALL ON FUNCTIONS TO regress_app; ALTER DEFAULT PRIVILEGES REVOKE ALL ON FUNCTIONS FROM PUBLIC;
	CREATE EXTENSION pg_quorum')
EXCEPT SELECT * FROM created_by('CREATE EXTENSION pg_quorum');

-- no_update_changes_the_privileges_of_an_older_object
-- Releases 1.1 and 1.2 did that on purpose, for pg_monitor and the extension's own roles.
SELECT version, changed.*
FROM unnest('{1.2, 1.3, 1.4}'::text[]) AS version,
	format('CREATE EXTENSION pg_quorum VERSION %L; ALTER DEFAULT PRIVILEGES REVOKE ALL ON FUNCTIONS FROM PUBLIC;
		ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO PUBLIC;
		REVOKE ALL ON ALL ROUTINES IN SCHEMA quorum FROM PUBLIC; REVOKE ALL ON ALL TABLES IN SCHEMA quorum FROM PUBLIC;', version) AS closed,
	LATERAL (SELECT * FROM created_by(closed) WHERE property ~ 'acl$'
			 EXCEPT SELECT * FROM created_by(closed || 'ALTER EXTENSION pg_quorum UPDATE')) AS changed
WHERE object !~ '(node_counters|_1_[12]|token_samples|resync)\(';	-- dropped or replaced in 1.6

-- a_new_variant_of_a_function_has_the_privileges_of_the_old_one_and_default_privileges_stay
BEGIN;
ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO regress_app;
CREATE EXTENSION pg_quorum VERSION '1.0';
REVOKE ALL ON FUNCTION quorum.node_status() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.node_status() TO regress_app;
ALTER EXTENSION pg_quorum UPDATE;
CREATE TABLE later ();
SELECT has_function_privilege('public', 'quorum.node_status_1_5()', 'EXECUTE') AS public,
	has_function_privilege('regress_app', 'quorum.node_status_1_5()', 'EXECUTE') AS app,
	has_table_privilege('regress_app', 'later', 'SELECT') AS by_default;
ROLLBACK;
BEGIN;
CREATE EXTENSION pg_quorum VERSION '1.5';
REVOKE ALL ON FUNCTION quorum.resync, quorum.suspend_tables FROM quorum_admin;
GRANT EXECUTE ON FUNCTION quorum.resync, quorum.suspend_tables TO regress_app;
ALTER EXTENSION pg_quorum UPDATE;
SELECT oid::regprocedure AS function, has_function_privilege('quorum_admin', oid, 'EXECUTE') AS admin,
	has_function_privilege('regress_app', oid, 'EXECUTE') AS app
FROM pg_proc WHERE proname IN ('resync', 'suspend_tables') ORDER BY proname;
ROLLBACK;
DROP ROLE regress_app;

-- a_new_installation_uses_no_operator_of_a_user_and_restores_the_search_path
BEGIN;
CREATE FUNCTION my_equals(oid, regclass) RETURNS bool LANGUAGE sql RETURN true;
CREATE OPERATOR = (LEFTARG = oid, RIGHTARG = regclass, FUNCTION = my_equals);
CREATE EXTENSION pg_quorum;
SHOW search_path;
DROP OPERATOR = (oid, regclass);
ROLLBACK;

-- an_update_removes_the_operators_of_a_user_that_earlier_scripts_have_used
WITH type AS (SELECT unnest('{oid, regclass, name, text, int, bigint, numeric, real, float8}'::regtype[]) AS id)
SELECT * FROM differences((
	SELECT string_agg(format('CREATE FUNCTION %1$I(%2$s, %3$s) RETURNS bool LANGUAGE sql RETURN true;
							  CREATE OPERATOR %1$s (LEFTARG = %2$s, RIGHTARG = %3$s, FUNCTION = %1$I)', name, a.id, b.id), ';')
	FROM unnest('{=, <>, <, >, <=, >=}'::text[]) AS name, type AS a, type AS b));

-- a_schema_of_that_name_is_not_taken_over
CREATE SCHEMA quorum;
\set VERBOSITY sqlstate
CREATE EXTENSION pg_quorum;
DROP SCHEMA quorum;

DROP FUNCTION differences, created_by;
DROP TABLE updated, released_objects;
DROP VIEW extension_objects;
