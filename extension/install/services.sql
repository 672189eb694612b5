/*
 * services.sql
 *	  What locks, queues and the key-value store share: access rules, the clock, and cleanup.
 *
 * The tables of the services are replicated from the first use of any service.  Clients have no
 * privileges on them, and reach them through functions and security barrier views.
 */

/* ---- access ---- */

CREATE TABLE quorum.name_rule
(
	prefix    text COLLATE "C",
	role_name name,
	PRIMARY KEY (prefix, role_name)
);
REVOKE ALL ON quorum.name_rule FROM PUBLIC;
GRANT SELECT ON quorum.name_rule TO quorum_admin;
COMMENT ON TABLE quorum.name_rule IS
	'internal: who may use which names; see quorum.reserve_names()';
COMMENT ON COLUMN quorum.name_rule.prefix IS 'names that begin so';
COMMENT ON COLUMN quorum.name_rule.role_name IS 'are for members of this role';

CREATE FUNCTION quorum.reserve_names(prefix text, role_name name) RETURNS void
	LANGUAGE plpgsql VOLATILE STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM quorum.use_services();
	PERFORM quote_ident(role_name)::regrole;
	INSERT INTO quorum.name_rule VALUES (prefix, role_name) ON CONFLICT DO NOTHING;
END
$$;
REVOKE ALL ON FUNCTION quorum.reserve_names(text, name) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.reserve_names(text, name) TO quorum_admin;
COMMENT ON FUNCTION quorum.reserve_names(text, name) IS
	'reserves the names of locks, queues and keys with this prefix for a role; the longest '
	'matching prefix applies';

CREATE FUNCTION quorum.release_names(prefix text, role_name name) RETURNS bool
	LANGUAGE plpgsql VOLATILE STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	DELETE FROM quorum.name_rule AS r WHERE r.prefix = release_names.prefix AND r.role_name = release_names.role_name;
	RETURN FOUND;
END
$$;
REVOKE ALL ON FUNCTION quorum.release_names(text, name) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.release_names(text, name) TO quorum_admin;
COMMENT ON FUNCTION quorum.release_names(text, name) IS
	'undoes reserve_names(); returns false if there was no such reservation';

CREATE FUNCTION quorum.may_use_name(name text) RETURNS bool
	AS 'MODULE_PATHNAME', 'quorum_may_use_name' LANGUAGE C STABLE STRICT;
REVOKE ALL ON FUNCTION quorum.may_use_name(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.may_use_name(text) TO quorum_client;
COMMENT ON FUNCTION quorum.may_use_name(text) IS
	'internal: beneath the views of locks, messages and settings';

/* Returns its argument because in PL/pgSQL an assignment is cheaper than PERFORM. */
CREATE FUNCTION quorum.use_name(name text, what text) RETURNS text
	AS 'MODULE_PATHNAME', 'quorum_use_name' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.use_name(text, text) FROM PUBLIC;
COMMENT ON FUNCTION quorum.use_name(text, text) IS
	'internal: returns the name; refuses one that the caller may not use, and waits until the '
	'services'' tables are replicated';

CREATE FUNCTION quorum.use_services() RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_use_services' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.use_services() FROM PUBLIC;
COMMENT ON FUNCTION quorum.use_services() IS
	'internal: waits until the services'' tables are replicated';

/* ---- the clock ---- */

/*
 * Expiry does not depend on synchronized clocks.  A row stores a log position ("place"), and each
 * node measures how long ago it learned of that position.
 */
CREATE FUNCTION quorum.place() RETURNS bigint
	AS 'MODULE_PATHNAME', 'quorum_place' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.place() FROM PUBLIC;
COMMENT ON FUNCTION quorum.place() IS
	'internal: the next position in the log, as far as this node has applied it';

CREATE FUNCTION quorum.place_age(place bigint) RETURNS interval
	AS 'MODULE_PATHNAME', 'quorum_place_age' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.place_age(bigint) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.place_age(bigint) TO quorum_client;
COMMENT ON FUNCTION quorum.place_age(bigint) IS
	'internal: how long this node has known the entry at a log position, excluding time without a '
	'quorum';

/* ---- cleanup, by the services worker ---- */

CREATE FUNCTION quorum.sweep_services(most int) RETURNS int
	LANGUAGE plpgsql VOLATILE STRICT SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	deleted int;
	more int;
BEGIN
	DELETE FROM quorum.message AS m
		WHERE m.ctid = ANY (ARRAY(SELECT o.ctid FROM quorum.message AS o WHERE o.state = 'done' ORDER BY o.renewed LIMIT most))
		  AND m.state = 'done' AND quorum.place_age(m.renewed) > interval '1 day';
	GET DIAGNOSTICS deleted = ROW_COUNT;
	DELETE FROM quorum.message AS m
		WHERE m.ctid = ANY (ARRAY(SELECT o.ctid FROM quorum.message AS o WHERE o.state = 'dead' ORDER BY o.renewed LIMIT most))
		  AND m.state = 'dead' AND quorum.place_age(m.renewed) > interval '30 days';
	GET DIAGNOSTICS more = ROW_COUNT;
	deleted := deleted + more;
	DELETE FROM quorum.lease AS l
		WHERE l.ctid = ANY (ARRAY(SELECT o.ctid FROM quorum.lease AS o
								  WHERE o.ttl_ms IS NOT NULL AND quorum.place_age(o.renewed) > o.ttl_ms * interval '1 ms' + interval '1 hour' LIMIT most))
		  AND quorum.place_age(l.renewed) > interval '1 hour';
	GET DIAGNOSTICS more = ROW_COUNT;
	RETURN deleted + more + quorum.sweep_tokens(most, greatest(interval '3 days', current_setting('quorum.token_retention_age')::interval));
END
$$;
REVOKE ALL ON FUNCTION quorum.sweep_services(int) FROM PUBLIC;
COMMENT ON FUNCTION quorum.sweep_services(int) IS
	'internal: deletes a limited number of old messages, expired locks and old idempotency keys; '
	'returns how many';
