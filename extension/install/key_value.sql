/*
 * key_value.sql
 *	  The applications' key-value store, with compare-and-set.
 *
 * Despite the names, these are not the server's settings, which are in configuration.sql.
 */

/*
 * A key's version must grow even across a deletion.  The row with the empty key holds an offset for
 * that purpose, and is hidden from users (src/api/services/key_versions.c).
 */
CREATE TABLE quorum.setting
(
	key     text COLLATE "C" PRIMARY KEY,
	value   jsonb NOT NULL,
	version bigint NOT NULL
);
REVOKE ALL ON quorum.setting FROM PUBLIC;
COMMENT ON TABLE quorum.setting IS 'internal: keys and values; see the view quorum.settings';
COMMENT ON COLUMN quorum.setting.key IS 'its name';
COMMENT ON COLUMN quorum.setting.value IS 'its value';
COMMENT ON COLUMN quorum.setting.version IS
	'grows with each change; for the empty key, the offset of new versions';

CREATE VIEW quorum.settings WITH (security_barrier) AS
	SELECT key, value, version FROM quorum.setting WHERE key <> '' AND quorum.may_use_name(key);
REVOKE ALL ON quorum.settings FROM PUBLIC;
GRANT SELECT ON quorum.settings TO quorum_client;
COMMENT ON VIEW quorum.settings IS
	'the keys of the key-value store that the reader may use; server settings are in '
	'quorum.configuration';
COMMENT ON COLUMN quorum.settings.key IS 'name of the key';
COMMENT ON COLUMN quorum.settings.value IS 'value of the key';
COMMENT ON COLUMN quorum.settings.version IS 'increases with each change of the key';

CREATE FUNCTION quorum.get(key text) RETURNS jsonb
	LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT quorum.may_use_name(key) THEN
		RAISE EXCEPTION 'permission denied for setting "%"', key USING ERRCODE = 'insufficient_privilege';
	END IF;
	RETURN (SELECT s.value FROM quorum.setting AS s WHERE s.key = get.key AND s.key <> '');
END
$$;
REVOKE ALL ON FUNCTION quorum.get(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.get(text) TO quorum_client;
COMMENT ON FUNCTION quorum.get(text) IS 'the value of a key in the key-value store, or NULL';

CREATE FUNCTION quorum.set(key text, value jsonb, version bigint DEFAULT NULL) RETURNS bigint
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
REVOKE ALL ON FUNCTION quorum.set(text, jsonb, bigint) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.set(text, jsonb, bigint) TO quorum_client;
COMMENT ON FUNCTION quorum.set(text, jsonb, bigint) IS
	'sets a key in the key-value store at commit, and returns its version; NULL deletes it; '
	'raises Q0001 if a version is given and differs (0 means that the key must not exist)';

CREATE FUNCTION quorum.next_key_version() RETURNS bigint
	AS 'MODULE_PATHNAME', 'quorum_next_key_version' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.next_key_version() FROM PUBLIC;
COMMENT ON FUNCTION quorum.next_key_version() IS
	'internal: a version above that of every deleted key';
