/*
 * databases.sql
 *	  Replication of a schema, a database or all databases, including their DDL.
 */

/* ---- schemas ---- */

CREATE TABLE quorum.replicated_schema
(
	schema_name name PRIMARY KEY
);
REVOKE ALL ON quorum.replicated_schema FROM PUBLIC;
GRANT SELECT ON quorum.replicated_schema TO quorum_admin, pg_monitor;
COMMENT ON TABLE quorum.replicated_schema IS
	'internal: the schemas that are replicated as a whole, as the log made them; never write to it';
COMMENT ON COLUMN quorum.replicated_schema.schema_name IS
	'name of the schema; empty: the whole database';

CREATE FUNCTION quorum.replicate_schema(schema_name name) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_replicate_schema' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.replicate_schema(name) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.replicate_schema(name) TO quorum_admin;
COMMENT ON FUNCTION quorum.replicate_schema(name) IS
	'replicates all present and future objects of a schema, including DDL and privileges';

CREATE FUNCTION quorum.unreplicate_schema(schema_name name) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_unreplicate_schema' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.unreplicate_schema(name) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.unreplicate_schema(name) TO quorum_admin;
COMMENT ON FUNCTION quorum.unreplicate_schema(name) IS
	'stops replicating a schema; it stays writable on this node, and the copies on other nodes '
	'become read-only';

/* A node that runs DDL calls this on the others, to lock the tables there too. */
CREATE FUNCTION quorum.hold_tables(
	node_id integer, applied_index bigint, tables text[], lock_timeout integer)
	RETURNS bigint
	AS 'MODULE_PATHNAME', 'quorum_hold_tables' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.hold_tables(int, bigint, text[], int) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.hold_tables(int, bigint, text[], int) TO quorum_peer;
COMMENT ON FUNCTION quorum.hold_tables(int, bigint, text[], int) IS
	'internal: locks tables here for a transaction of another node that changes their definition';

/* ---- the whole database ---- */

/* The variant with an argument has no default, which would make a call without one ambiguous. */
CREATE FUNCTION quorum.replicate_database() RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_replicate_database' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.replicate_database() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.replicate_database() TO quorum_admin;
COMMENT ON FUNCTION quorum.replicate_database() IS
	'replicates this database, including DDL, roles, extensions and settings';

CREATE FUNCTION quorum.replicate_database(overwrite bool) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_replicate_database' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.replicate_database(bool) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.replicate_database(bool) TO quorum_admin;
COMMENT ON FUNCTION quorum.replicate_database(bool) IS
	'replicates this database; with true, even if other nodes lose large objects or rows of '
	'extensions';

CREATE FUNCTION quorum.unreplicate_database() RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_unreplicate_database' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.unreplicate_database() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.unreplicate_database() TO quorum_admin;
COMMENT ON FUNCTION quorum.unreplicate_database() IS
	'stops replicating the database; it stays writable on this node, and the copies on other '
	'nodes become read-only';

/* Lets replicate_database() find out whether another node would lose rows. */
CREATE FUNCTION quorum.row_hashes(relation oid) RETURNS SETOF bigint
	AS 'MODULE_PATHNAME', 'quorum_row_hashes' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.row_hashes(oid) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.row_hashes(oid) TO quorum_peer;
COMMENT ON FUNCTION quorum.row_hashes(oid) IS
	'internal: the sorted hashes of the rows of an extension''s table';

CREATE FUNCTION quorum.node_capture(OUT state text, OUT warnings bigint)
	AS 'MODULE_PATHNAME', 'quorum_node_capture' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.node_capture() IS 'internal: beneath the view quorum.capture_status';

CREATE VIEW quorum.capture_status AS SELECT state, warnings FROM quorum.node_capture();
REVOKE ALL ON quorum.capture_status FROM PUBLIC;
GRANT SELECT ON quorum.capture_status TO PUBLIC;
COMMENT ON VIEW quorum.capture_status IS 'whether the whole database is replicated, in one row';
COMMENT ON COLUMN quorum.capture_status.state IS
	'complete; incomplete: replicated as in version 1.1, until replicate_database() is called '
	'again; adopting: adopt_database() has not finished; off: the database is not replicated as a '
	'whole';
COMMENT ON COLUMN quorum.capture_status.warnings IS
	'changes that stayed on this node with a warning, since the server started';

/* ---- adoption: a cluster of one node replicates its existing data without copying it ---- */

/*
 * The adopted rows are not in the log, so a node that joins later needs an initial sync.
 * With a publication FOR ALL TABLES, the server refuses to update a table without a replica
 * identity.
 */
CREATE TABLE quorum.adoption
(
	after_index bigint NOT NULL
);
INSERT INTO quorum.adoption VALUES (0);
ALTER TABLE quorum.adoption REPLICA IDENTITY FULL;
REVOKE ALL ON quorum.adoption FROM PUBLIC;
GRANT SELECT ON quorum.adoption TO quorum_admin;
COMMENT ON TABLE quorum.adoption IS
	'internal: one row, which tells a joining node whether it can catch up from the log';
COMMENT ON COLUMN quorum.adoption.after_index IS
	'the log entry of the last adoption comes after this index; 0 if there was none';

CREATE PROCEDURE quorum.adopt_database()
	AS 'MODULE_PATHNAME', 'quorum_adopt_database' LANGUAGE C;
REVOKE ALL ON PROCEDURE quorum.adopt_database() FROM PUBLIC;
GRANT EXECUTE ON PROCEDURE quorum.adopt_database() TO quorum_admin;
COMMENT ON PROCEDURE quorum.adopt_database() IS
	'replicates the database of a cluster of one, with short locks; can be called again';

CREATE FUNCTION quorum.adoption_check(
	OUT severity text, OUT object text, OUT problem text, OUT remedy text)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_adoption_check' LANGUAGE C VOLATILE ROWS 10;
REVOKE ALL ON FUNCTION quorum.adoption_check() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.adoption_check() TO quorum_admin;
COMMENT ON FUNCTION quorum.adoption_check() IS
	'lists what would prevent replicating the database, and what would stay local';

/* ---- all databases ---- */

CREATE FUNCTION quorum.replicate_instance(
	overwrite bool DEFAULT false, OUT database text, OUT replicated bool, OUT problem text)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_replicate_instance' LANGUAGE C VOLATILE ROWS 10;
REVOKE ALL ON FUNCTION quorum.replicate_instance(bool) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.replicate_instance(bool) TO quorum_admin;
COMMENT ON FUNCTION quorum.replicate_instance(bool) IS
	'replicates all databases of the server; with true, even if other nodes lose their own copies';

CREATE FUNCTION quorum.node_databases(
	OUT database text, OUT state text, OUT reason text, OUT datid oid)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_node_databases' LANGUAGE C VOLATILE ROWS 10;
COMMENT ON FUNCTION quorum.node_databases() IS 'internal: beneath the view quorum.databases';

CREATE VIEW quorum.databases AS SELECT * FROM quorum.node_databases();
GRANT SELECT ON quorum.databases TO PUBLIC;
COMMENT ON VIEW quorum.databases IS 'the databases of this server, and whether they are replicated';
COMMENT ON COLUMN quorum.databases.database IS 'the name of the database';
COMMENT ON COLUMN quorum.databases.state IS 'replicated, adopting, local or dropped';
COMMENT ON COLUMN quorum.databases.reason IS
	'why it is in that state; NULL if it is simply replicated';
COMMENT ON COLUMN quorum.databases.datid IS 'its OID on this node';
