/*
 * replacements.sql
 *	  Functions that the library substitutes for built-in ones.
 *
 * A call must not fail because of the substitution.  So these functions are granted to PUBLIC
 * explicitly, in case ALTER DEFAULT PRIVILEGES withholds new functions from it.
 */

CREATE FUNCTION quorum.notify(channel text, payload text) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_notify' LANGUAGE C VOLATILE PARALLEL RESTRICTED;
GRANT EXECUTE ON FUNCTION quorum.notify(text, text) TO PUBLIC;
COMMENT ON FUNCTION quorum.notify(text, text) IS
	'internal: replaces pg_notify(), so that listeners on all nodes receive the notification';

/* Used with quorum.cluster_slots.  These check the privileges of the built-in function. */
CREATE FUNCTION quorum.emit_message(
	transactional bool, prefix text, message text, flush bool DEFAULT false)
	RETURNS pg_lsn
	AS 'MODULE_PATHNAME', 'quorum_emit_message' LANGUAGE C VOLATILE STRICT;
GRANT EXECUTE ON FUNCTION quorum.emit_message(bool, text, text, bool) TO PUBLIC;
COMMENT ON FUNCTION quorum.emit_message(bool, text, text, bool) IS
	'internal: replaces pg_logical_emit_message(), so that all nodes decode the message';

CREATE FUNCTION quorum.emit_message(
	transactional bool, prefix text, message bytea, flush bool DEFAULT false)
	RETURNS pg_lsn
	AS 'MODULE_PATHNAME', 'quorum_emit_message' LANGUAGE C VOLATILE STRICT;
GRANT EXECUTE ON FUNCTION quorum.emit_message(bool, text, bytea, bool) TO PUBLIC;
COMMENT ON FUNCTION quorum.emit_message(bool, text, bytea, bool) IS
	'internal: replaces pg_logical_emit_message(), so that all nodes decode the message';

/* These check the privileges of the built-in functions too. */
CREATE FUNCTION quorum.xact_status(xid8) RETURNS text
	AS 'MODULE_PATHNAME', 'quorum_xact_status' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;
GRANT EXECUTE ON FUNCTION quorum.xact_status(xid8) TO PUBLIC;
COMMENT ON FUNCTION quorum.xact_status(xid8) IS
	'internal: replaces pg_xact_status(), and returns NULL if this node cannot know the outcome';

CREATE FUNCTION quorum.xact_status(bigint) RETURNS text
	AS 'MODULE_PATHNAME', 'quorum_xact_status' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;
GRANT EXECUTE ON FUNCTION quorum.xact_status(bigint) TO PUBLIC;
COMMENT ON FUNCTION quorum.xact_status(bigint) IS
	'internal: replaces txid_status(), and returns NULL if this node cannot know the outcome';

/* Both variants exist on every major version, so that pg_upgrade need not change the extension. */
CREATE FUNCTION quorum.publication_tables(
	pubname text, OUT relid oid, OUT attrs int2vector, OUT qual pg_node_tree)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_publication_tables' LANGUAGE C STABLE STRICT PARALLEL SAFE;
GRANT EXECUTE ON FUNCTION quorum.publication_tables(text) TO PUBLIC;
COMMENT ON FUNCTION quorum.publication_tables(text) IS
	'internal: replaces pg_get_publication_tables(), and omits the tables of pg_quorum';

CREATE FUNCTION quorum.publication_tables(
	VARIADIC pubname text[], OUT pubid oid, OUT relid oid, OUT attrs int2vector,
	OUT qual pg_node_tree)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_publication_tables' LANGUAGE C STABLE STRICT PARALLEL SAFE;
GRANT EXECUTE ON FUNCTION quorum.publication_tables(text[]) TO PUBLIC;
COMMENT ON FUNCTION quorum.publication_tables(text[]) IS
	'internal: the same for PostgreSQL 16 and later';
