-- Every object of the schema quorum exists, belongs to the extension, and says what it is.
BEGIN;
SELECT plan(23);

SELECT has_extension('pg_quorum');
SELECT has_schema('quorum');
SELECT has_role('quorum_admin');
SELECT has_role('quorum_peer');
SELECT has_role('quorum_client');

SELECT tables_are('quorum', ARRAY['service_dump', 'position', 'position_ring', 'early_commit', 'replicated_table', 'table_check', 'check_result', 'table_health', 'doubtful_table',
	'lease', 'lease_keeper', 'message', 'setting', 'name_rule', 'transaction_token', 'write_mode', 'adoption', 'lineage', 'subscription', 'subscription_progress', 'subscription_copy', 'slot', 'node_slot', 'config_item', 'replicated_schema', 'table_ddl',
	'suspended_table', 'suspended_key', 'upgraded_table']);
SELECT views_are('quorum', ARRAY['service_rows', 'status', 'nodes', 'tables', 'stats', 'peers', 'progress', 'conflicts', 'log', 'checks', 'snapshot_progress', 'token_memory',
	'log_holds', 'problems', 'health', 'databases', 'slots', 'capture_status', 'unreplicated_objects', 'subscriptions', 'locks', 'messages', 'settings', 'configuration']);
SELECT functions_are('quorum', ARRAY['capture', 'capture_truncate', 'peer_stream', 'log_state', 'send_tables', 'send_sums', 'send_rows', 'send_view', 'send_large_objects', 'large_object_checksum', 'node_snapshot', 'node_token_memory', 'instance_id', 'table_shape', 'table_definition',
	'check_replicate', 'create_cluster', 'join_cluster', 'join_as_witness', 'remove_node', 'leave_cluster', 'force_new_cluster', 'transfer_leadership',
	'request_membership', 'request_witness', 'request_removal', 'request_transfer', 'request_address', 'alter_node', 'create_cluster_from_backup', 'replicate', 'unreplicate',
	'rejoin_cluster', 'release_server', 'hold_definition', 'table_past', 'clone_request',
	'local_data', 'node_identity',
	'replicate_tables', 'align_rules', 'check_marking', 'suspend_tables', 'resume_tables',
	'login_files',
	'init', 'join', 'replace_node', 'set_peer_password', 'allow_peer', 'wants_vote',
	'promote_nodes', 'demote_node', 'request_voters', 'try_link',
	'hold_log', 'release_log', 'request_log_hold', 'node_log_holds', 'node_problems', 'node_databases', 'log_lineage', 'check_join',
	'record_slots', 'drop_slot', 'node_slots', 'wal_free_bytes', 'current_position', 'index_at_position', 'advance_slot',
	'check_setting', 'reload_conf', 'file_settings', 'set_server_setting', 'set_login_rule', 'check_config', 'request_config',
	'wait_for', 'last_commit_index', 'outcome', 'commit_verdict', 'end_commit_in_doubt',
	'verify', 'verify_schema', 'definition_lines', 'diverging_keys', 'repair', 'compare_begin', 'compare_taken', 'bucket_sums', 'bucket_rows',
	'node_status', 'node_status_1_5', 'node_members', 'node_members_1_5', 'node_counters_1_5', 'node_peers', 'node_progress', 'reset_stats', 'last_conflicts', 'log_entries',
	'set_writes', 'request_writes', 'is_writer', 'is_ready', 'connection_string', 'skip_entry', 'resync', 'notify', 'publication_tables', 'emit_message', 'xact_status',
	'try_lock', 'lock', 'renew', 'unlock', 'require_lock', 'send', 'receive', 'extend', 'done', 'set', 'get', 'reserve_names', 'release_names',
	'check_dump_access', 'dump_services', 'restore_service_row',
	'use_name', 'use_services', 'may_use_name', 'place', 'place_age', 'next_key_version', 'keep_sessions', 'sweep_tokens', 'sweep_services',
	'adopt_database', 'adoption_check', 'replicate_instance', 'keep_rows_local', 'replicate_rows', 'row_hashes', 'node_capture',
	'replicate_schema', 'unreplicate_schema', 'replicate_database', 'unreplicate_database', 'hold_schemas', 'schema_scripts', 'hold_tables']);

SELECT function_returns('quorum', 'create_cluster', ARRAY['text', 'text'], 'void');
SELECT function_returns('quorum', 'join_cluster', ARRAY['text', 'text', 'text', 'boolean', 'boolean'], 'void');
SELECT function_returns('quorum', 'remove_node', ARRAY['text'], 'void');
SELECT function_returns('quorum', 'leave_cluster', ARRAY['boolean'], 'void');
SELECT function_returns('quorum', 'transfer_leadership', ARRAY['text'], 'void');
SELECT function_returns('quorum', 'replicate', ARRAY['regclass'], 'void');
SELECT function_returns('quorum', 'replicate_tables', ARRAY['regclass[]', 'boolean'], 'void');
SELECT function_returns('quorum', 'unreplicate', ARRAY['regclass'], 'void');
SELECT is_procedure('quorum', 'peer_stream', ARRAY['integer', 'text', 'integer', 'text', 'integer', 'text', 'text', 'text'],
	'peer_stream() is a procedure, so that its CALL can leave the transaction');

-- ---- comments
SELECT is_empty(
	$$SELECT p.oid::regprocedure FROM pg_proc p WHERE p.pronamespace = 'quorum'::regnamespace AND obj_description(p.oid, 'pg_proc') IS NULL$$,
	'every function has a comment');
\set reference `cat docs/REFERENCE.md`
SELECT is_empty(
	format($$SELECT p.oid::regprocedure FROM pg_proc p
	  WHERE p.pronamespace = 'quorum'::regnamespace AND obj_description(p.oid, 'pg_proc') NOT LIKE 'internal: %%'
		AND strpos(%L, '`' || p.proname || '(') = 0$$, :'reference'),
	'every function is marked internal, or is in the reference');
SELECT is_empty(
	$$SELECT c.oid::regclass FROM pg_class c
	  WHERE c.relnamespace = 'quorum'::regnamespace AND c.relkind IN ('r', 'v') AND obj_description(c.oid, 'pg_class') IS NULL$$,
	'every table and view has a comment');
SELECT is_empty(
	$$SELECT c.oid::regclass, a.attname FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid
	  WHERE c.relnamespace = 'quorum'::regnamespace AND c.relkind IN ('r', 'v') AND a.attnum > 0 AND NOT a.attisdropped
		AND col_description(c.oid, a.attnum) IS NULL$$,
	'every column has a comment');
SELECT is_empty(
	$$SELECT name FROM pg_settings WHERE name LIKE 'quorum.%' AND coalesce(short_desc, '') = ''$$,
	'every setting has a description');

-- ---- nothing is left behind by DROP EXTENSION but the roles
SELECT is_empty(
	$$SELECT 'pg_class'::regclass, c.oid FROM pg_class c WHERE c.relnamespace = 'quorum'::regnamespace AND c.relkind IN ('r', 'v')
		AND NOT EXISTS (SELECT FROM pg_depend d WHERE d.classid = 'pg_class'::regclass AND d.objid = c.oid AND d.deptype = 'e')
	  UNION ALL
	  SELECT 'pg_proc'::regclass, p.oid FROM pg_proc p WHERE p.pronamespace = 'quorum'::regnamespace
		AND NOT EXISTS (SELECT FROM pg_depend d WHERE d.classid = 'pg_proc'::regclass AND d.objid = p.oid AND d.deptype = 'e')
	  UNION ALL
	  SELECT 'pg_namespace'::regclass, n.oid FROM pg_namespace n WHERE n.nspname = 'quorum'
		AND NOT EXISTS (SELECT FROM pg_depend d WHERE d.classid = 'pg_namespace'::regclass AND d.objid = n.oid AND d.deptype = 'e')$$,
	'everything belongs to the extension, the schema too');

SELECT * FROM finish();
ROLLBACK;
