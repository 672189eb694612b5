/*
 * links.sql
 *	  The connections between nodes.  They use the server's own port and authentication.
 */

/* The call lasts as long as the link, and carries the consensus messages. */
CREATE PROCEDURE quorum.peer_stream(
	protocol_version int, cluster_id text, from_node_id int, from_node_name text, to_node_id int,
	incarnation text, journal text DEFAULT NULL, generation text DEFAULT '')
	AS 'MODULE_PATHNAME', 'quorum_peer_stream' LANGUAGE C;
REVOKE ALL ON PROCEDURE quorum.peer_stream(int, text, int, text, int, text, text, text) FROM PUBLIC;
GRANT EXECUTE ON PROCEDURE quorum.peer_stream(int, text, int, text, int, text, text, text)
	TO quorum_peer;
COMMENT ON PROCEDURE quorum.peer_stream(int, text, int, text, int, text, text, text) IS
	'internal: another node calls it and keeps the connection as a stream of consensus messages';

CREATE FUNCTION quorum.node_identity(OUT cluster_id bigint, OUT is_witness bool)
	AS 'MODULE_PATHNAME', 'quorum_node_identity' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.node_identity() IS 'internal: the cluster of this node, and whether it is a witness';
REVOKE ALL ON FUNCTION quorum.node_identity() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.node_identity() TO quorum_admin, quorum_peer;

CREATE FUNCTION quorum.instance_id() RETURNS text
	AS 'MODULE_PATHNAME', 'quorum_instance_id' LANGUAGE C STABLE;
REVOKE ALL ON FUNCTION quorum.instance_id() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.instance_id() TO quorum_admin, quorum_peer;
COMMENT ON FUNCTION quorum.instance_id() IS
	'internal: identifies this running server, even among clones, to check where a connection '
	'string leads';

CREATE FUNCTION quorum.try_link(node_name text, conninfo text) RETURNS text
	AS 'MODULE_PATHNAME', 'quorum_try_link' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.try_link(text, text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.try_link(text, text) TO quorum_peer;
COMMENT ON FUNCTION quorum.try_link(text, text) IS
	'internal: why this node cannot log in to that node with the connection string; NULL if it can';

CREATE FUNCTION quorum.allow_peer(conninfo text) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_allow_peer' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.allow_peer(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.allow_peer(text) TO quorum_peer;
COMMENT ON FUNCTION quorum.allow_peer(text) IS
	'internal: lets this server use its own password for the role that a joining node names';
