/*
 * write_mode.sql
 *	  Single-primary and multi-primary mode, and how clients find a node that accepts writes.
 */

CREATE FUNCTION quorum.set_writes(writes text) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_set_writes' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.set_writes(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.set_writes(text) TO quorum_admin;
COMMENT ON FUNCTION quorum.set_writes(text) IS
	'sets the write mode: leader for single-primary mode, any for multi-primary mode';

CREATE FUNCTION quorum.request_writes(writes int) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_request_writes' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.request_writes(int) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.request_writes(int) TO quorum_admin, quorum_peer;
COMMENT ON FUNCTION quorum.request_writes(int) IS
	'internal: set_writes() on another node asks the leader';

CREATE FUNCTION quorum.is_writer() RETURNS bool
	AS 'MODULE_PATHNAME', 'quorum_is_writer' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.is_writer() IS
	'whether this node accepts writes to replicated tables now; never waits';

CREATE FUNCTION quorum.connection_string(format text DEFAULT 'libpq') RETURNS text
	AS 'MODULE_PATHNAME', 'quorum_connection_string' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.connection_string(text) IS
	'the client connection string that finds the primary, without user and password; format is '
	'libpq or jdbc';

/*
 * The write mode is part of the log.  This table has a copy, for backups that lack the journal.
 * Like quorum.adoption, it needs a replica identity in case of a publication FOR ALL TABLES.
 */
CREATE TABLE quorum.write_mode
(
	writes text
);
INSERT INTO quorum.write_mode SELECT writes FROM quorum.status;
ALTER TABLE quorum.write_mode REPLICA IDENTITY FULL;
REVOKE ALL ON quorum.write_mode FROM PUBLIC;
COMMENT ON TABLE quorum.write_mode IS
	'internal: one row, from which create_cluster_from_backup() restores the write mode';
COMMENT ON COLUMN quorum.write_mode.writes IS 'leader or any; NULL if it is not known';
