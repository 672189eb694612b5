/*
 * dump.sql
 *	  How pg_dump saves queues, keys and name reservations, and how a restore brings them back.
 *
 * The services' own tables cannot be dumped as they are.  Their rows have positions in one cluster's
 * log, and pg_dump would fail for every role that may not read them, even if they are empty.  So the
 * dump has the rows of the view quorum.service_rows, under the name of the table quorum.service_dump.
 * That table stays empty: its trigger passes each restored row to the services.
 */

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
