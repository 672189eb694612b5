-- PUBLIC may read the status views and nothing else; quorum_admin changes the cluster; quorum_peer only connects nodes.
BEGIN;
SELECT plan(18);

CREATE FUNCTION pg_temp.executable_by(role name) RETURNS SETOF text LANGUAGE sql AS $$
	SELECT proname::text FROM pg_proc
	WHERE pronamespace = 'quorum'::regnamespace AND has_function_privilege(role, oid, 'EXECUTE')
$$;
CREATE FUNCTION pg_temp.readable_by(role name) RETURNS SETOF text LANGUAGE sql AS $$
	SELECT relname::text FROM pg_class
	WHERE relnamespace = 'quorum'::regnamespace AND relkind IN ('r', 'v') AND has_table_privilege(role, oid, 'SELECT')
$$;
CREATE ROLE tap_nobody;

SELECT set_eq($$SELECT pg_temp.executable_by('tap_nobody')$$, ARRAY['check_dump_access', 'dump_services', 'node_status', 'node_status_1_5', 'node_members', 'node_members_1_5', 'node_counters_1_5', 'node_peers', 'node_snapshot', 'node_token_memory', 'node_log_holds', 'node_problems', 'node_databases', 'node_slots', 'current_position', 'wait_for', 'last_commit_index', 'outcome', 'is_writer', 'is_ready', 'connection_string', 'notify', 'publication_tables', 'emit_message', 'xact_status', 'node_capture', 'keep_rows_local', 'replicate_rows'],
	'PUBLIC executes what lies beneath the status views, waits, and asks for outcomes');
SELECT set_eq($$SELECT pg_temp.readable_by('tap_nobody')$$, ARRAY['service_dump', 'service_rows', 'status', 'nodes', 'tables', 'stats', 'peers', 'snapshot_progress', 'token_memory', 'log_holds', 'problems', 'health', 'databases', 'slots', 'capture_status'],
	'PUBLIC reads the status views');
SELECT is_empty(
	$$SELECT c.relname, p.privilege FROM pg_class c, unnest(ARRAY['INSERT', 'UPDATE', 'DELETE', 'TRUNCATE', 'REFERENCES', 'TRIGGER']) AS p(privilege),
		unnest(ARRAY['tap_nobody', 'quorum_admin', 'quorum_peer', 'quorum_client']) AS r(role)
	  WHERE c.relnamespace = 'quorum'::regnamespace AND c.relkind IN ('r', 'v') AND has_table_privilege(r.role, c.oid, p.privilege)
		AND (c.relname, p.privilege) <> ('service_dump', 'INSERT')$$,
	'nobody writes to the tables');
SELECT schema_privs_are('quorum', 'tap_nobody', ARRAY['USAGE'], 'PUBLIC may not create anything in the schema');
SELECT set_eq($$SELECT pg_temp.executable_by('quorum_peer')$$,
	ARRAY['check_dump_access', 'dump_services', 'node_status', 'node_status_1_5', 'node_members', 'node_members_1_5', 'node_counters_1_5', 'node_peers', 'node_snapshot', 'node_token_memory', 'node_log_holds', 'node_problems', 'node_databases', 'node_slots', 'current_position', 'wait_for', 'last_commit_index', 'outcome', 'is_writer', 'is_ready', 'connection_string', 'notify', 'publication_tables', 'emit_message', 'xact_status', 'node_capture', 'keep_rows_local', 'replicate_rows', 'peer_stream', 'check_replicate', 'table_shape', 'instance_id',
		  'check_marking', 'login_files', 'node_identity', 'commit_verdict',
		  'request_removal', 'request_transfer', 'request_writes', 'request_address', 'try_link', 'allow_peer', 'wants_vote', 'check_config', 'request_config', 'request_voters', 'request_log_hold', 'record_slots', 'log_state', 'send_tables', 'send_sums', 'send_rows', 'send_view', 'send_large_objects', 'large_object_checksum', 'compare_begin', 'compare_taken', 'bucket_sums', 'bucket_rows', 'definition_lines', 'row_hashes', 'hold_schemas', 'schema_scripts', 'hold_tables'],
	'quorum_peer streams and checks, and passes on to the leader what an admin asked another node for');
SELECT set_eq($$SELECT pg_temp.readable_by('quorum_peer')$$, ARRAY['service_dump', 'service_rows', 'status', 'nodes', 'tables', 'stats', 'peers', 'snapshot_progress', 'token_memory', 'log_holds', 'problems', 'health', 'databases', 'slots', 'capture_status', 'table_ddl'],
	'quorum_peer reads what PUBLIC reads, and the history that a resync needs');
SELECT set_eq($$SELECT pg_temp.executable_by('quorum_admin')$$,
	ARRAY['check_dump_access', 'dump_services', 'node_status', 'node_status_1_5', 'node_members', 'node_members_1_5', 'node_counters_1_5', 'node_peers', 'node_snapshot', 'node_token_memory', 'node_log_holds', 'node_problems', 'node_databases', 'node_slots', 'current_position', 'wait_for', 'last_commit_index', 'outcome', 'is_writer', 'is_ready', 'connection_string', 'notify', 'publication_tables', 'emit_message', 'xact_status', 'node_capture', 'keep_rows_local', 'replicate_rows', 'create_cluster', 'join_cluster', 'join_as_witness', 'request_membership', 'request_witness', 'replicate', 'unreplicate',
		  'remove_node', 'leave_cluster', 'force_new_cluster', 'transfer_leadership', 'set_writes', 'request_removal', 'request_transfer', 'request_writes', 'alter_node', 'create_cluster_from_backup', 'request_address',
		  'rejoin_cluster', 'release_server', 'hold_definition', 'table_past', 'replicate_tables', 'suspend_tables', 'resume_tables', 'align_rules', 'node_identity',
		  'promote_nodes', 'demote_node', 'request_voters', 'check_setting', 'reload_conf', 'commit_verdict', 'end_commit_in_doubt',
		  'drop_slot', 'advance_slot', 'wal_free_bytes', 'hold_log', 'release_log', 'log_lineage', 'log_state',
		  'last_conflicts', 'log_entries', 'node_progress', 'reset_stats', 'verify', 'verify_schema', 'definition_lines', 'diverging_keys', 'repair', 'table_shape', 'table_definition', 'instance_id', 'skip_entry', 'resync', 'reserve_names', 'release_names',
		  'adopt_database', 'adoption_check', 'replicate_instance', 'replicate_schema', 'unreplicate_schema', 'replicate_database', 'unreplicate_database'], 'quorum_admin changes the cluster');
SELECT set_eq($$SELECT pg_temp.readable_by('quorum_admin')$$,
	ARRAY['service_dump', 'service_rows', 'status', 'nodes', 'tables', 'stats', 'peers', 'snapshot_progress', 'token_memory', 'log_holds', 'problems', 'health', 'databases', 'slots', 'capture_status', 'log', 'conflicts', 'checks', 'adoption', 'lineage', 'position', 'position_ring', 'replicated_table', 'table_check', 'check_result', 'table_health', 'name_rule', 'replicated_schema', 'unreplicated_objects', 'subscriptions', 'progress'],
	'quorum_admin reads the log');
SELECT set_eq($$SELECT pg_temp.executable_by('pg_monitor') EXCEPT SELECT pg_temp.executable_by('tap_nobody')$$, ARRAY['file_settings', 'log_entries', 'last_conflicts', 'node_progress', 'wal_free_bytes'],
	'pg_monitor looks at the log and at conflicts');
SELECT set_eq($$SELECT pg_temp.readable_by('pg_monitor') EXCEPT SELECT pg_temp.readable_by('tap_nobody')$$,
	ARRAY['log', 'conflicts', 'checks', 'position', 'replicated_table', 'table_check', 'check_result', 'table_health', 'replicated_schema', 'unreplicated_objects', 'subscriptions', 'progress'], 'and reads what tells how the cluster is');
SELECT set_eq($$SELECT pg_temp.executable_by('quorum_client') EXCEPT SELECT pg_temp.executable_by('tap_nobody')$$,
	ARRAY['try_lock', 'lock', 'renew', 'unlock', 'require_lock', 'send', 'receive', 'extend', 'done', 'set', 'get', 'may_use_name', 'place_age'],
	'quorum_client uses locks, queues and settings');
SELECT set_eq($$SELECT pg_temp.readable_by('quorum_client') EXCEPT SELECT pg_temp.readable_by('tap_nobody')$$, ARRAY['locks', 'messages', 'settings'],
	'and reads their views');
SELECT set_eq($$SELECT proname FROM pg_proc WHERE pronamespace = 'quorum'::regnamespace AND prosecdef$$,
	ARRAY['restore_service_row', 'check_replicate', 'check_marking', 'table_past', 'file_settings', 'login_files', 'record_slots', 'drop_slot', 'advance_slot', 'unlock', 'send', 'done', 'set', 'get', 'reserve_names', 'release_names']::name[], 'these run as their owner');
SELECT is_empty($$SELECT proname FROM pg_proc WHERE pronamespace = 'quorum'::regnamespace AND prosecdef
	AND (proconfig IS NULL OR NOT 'search_path=pg_catalog, pg_temp' = ANY (proconfig))$$, 'and find nothing that a caller has put into their way');
SELECT is_empty($$SELECT rolname FROM pg_roles WHERE rolname IN ('quorum_admin', 'quorum_peer', 'quorum_client')
	AND (rolcanlogin OR rolsuper OR rolcreaterole OR rolcreatedb OR rolreplication OR rolbypassrls)$$, 'the roles have no other powers');

SET LOCAL ROLE tap_nobody;
SELECT throws_ok($$SELECT quorum.create_cluster('x', 'x')$$, '42501', NULL, 'create_cluster() is not for PUBLIC');
SELECT lives_ok('SELECT * FROM quorum.status, quorum.nodes, quorum.stats', 'the status views are');
RESET ROLE;

SET LOCAL ROLE quorum_admin;
SELECT throws_ok($$SELECT quorum.check_setting('hba_file', 'x')$$, '42501', NULL, 'check_setting() needs the privilege for ALTER SYSTEM');
RESET ROLE;

SELECT * FROM finish();
ROLLBACK;
