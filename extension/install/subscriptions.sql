/*
 * subscriptions.sql
 *	  Logical replication into the cluster, by subscriptions that move to each new leader.
 *
 * Row-level security without a policy keeps out even pg_read_all_data and pg_write_all_data.
 */

/* These two tables are replicated from the first subscription on. */
CREATE TABLE quorum.subscription
(
	id                 uuid PRIMARY KEY,
	name               name NOT NULL UNIQUE,
	owner              name,
	owner_is_superuser bool,
	enabled            bool,
	conninfo           text COLLATE "C",
	slot_name          name,
	publications       text[] COLLATE "C",
	options            text COLLATE "C",
	skip_lsn           pg_lsn,
	comment            text COLLATE "C",
	node_name          text,
	lineage            text,
	last_error         text
);
ALTER TABLE quorum.subscription ENABLE ROW LEVEL SECURITY;
REVOKE ALL ON quorum.subscription FROM PUBLIC;
COMMENT ON TABLE quorum.subscription IS
	'internal: subscriptions that follow the leader; see the view quorum.subscriptions';
COMMENT ON COLUMN quorum.subscription.id IS 'identifies it on all nodes, whatever its name';
COMMENT ON COLUMN quorum.subscription.name IS 'as in pg_subscription';
COMMENT ON COLUMN quorum.subscription.owner IS 'name of its owner';
COMMENT ON COLUMN quorum.subscription.owner_is_superuser IS
	'if false, it never runs as a superuser';
COMMENT ON COLUMN quorum.subscription.enabled IS 'as in pg_subscription';
COMMENT ON COLUMN quorum.subscription.conninfo IS 'as in pg_subscription; may contain a password';
COMMENT ON COLUMN quorum.subscription.slot_name IS 'as in pg_subscription';
COMMENT ON COLUMN quorum.subscription.publications IS 'as in pg_subscription';
COMMENT ON COLUMN quorum.subscription.options IS 'its other options, as in CREATE SUBSCRIPTION';
COMMENT ON COLUMN quorum.subscription.skip_lsn IS 'as in pg_subscription';
COMMENT ON COLUMN quorum.subscription.comment IS 'from COMMENT ON SUBSCRIPTION';
COMMENT ON COLUMN quorum.subscription.node_name IS 'the node that took it over last';
COMMENT ON COLUMN quorum.subscription.lineage IS
	'the cluster and generation in which that happened';
COMMENT ON COLUMN quorum.subscription.last_error IS 'why it does not run on the leader';

CREATE TABLE quorum.subscription_progress
(
	id          uuid,
	schema_name name,
	table_name  name,
	state       "char",
	lsn         pg_lsn NOT NULL,
	sync_slot   name,
	PRIMARY KEY (id, schema_name, table_name)
);
ALTER TABLE quorum.subscription_progress ENABLE ROW LEVEL SECURITY;
REVOKE ALL ON quorum.subscription_progress FROM PUBLIC;
COMMENT ON TABLE quorum.subscription_progress IS
	'internal: one row for each subscription that follows the leader, and one for each of its '
	'tables';
COMMENT ON COLUMN quorum.subscription_progress.id IS 'the subscription';
COMMENT ON COLUMN quorum.subscription_progress.schema_name IS 'empty for the subscription itself';
COMMENT ON COLUMN quorum.subscription_progress.table_name IS 'empty for the subscription itself';
COMMENT ON COLUMN quorum.subscription_progress.state IS 'as in pg_subscription_rel';
COMMENT ON COLUMN quorum.subscription_progress.lsn IS 'the publisher''s LSN that has been reached';
COMMENT ON COLUMN quorum.subscription_progress.sync_slot IS
	'the table sync''s slot on the publisher';

/* This table is local to each node. */
CREATE TABLE quorum.subscription_copy
(
	subid oid PRIMARY KEY,
	id    uuid NOT NULL UNIQUE,
	term  bigint NOT NULL
);
ALTER TABLE quorum.subscription_copy ENABLE ROW LEVEL SECURITY;
REVOKE ALL ON quorum.subscription_copy FROM PUBLIC;
COMMENT ON TABLE quorum.subscription_copy IS
	'internal: which entries of this node''s pg_subscription stand for rows of quorum.subscription';
COMMENT ON COLUMN quorum.subscription_copy.subid IS 'OID in pg_subscription';
COMMENT ON COLUMN quorum.subscription_copy.id IS 'key of quorum.subscription';
COMMENT ON COLUMN quorum.subscription_copy.term IS
	'the leader term for which it is valid; -1: multi-primary mode';

CREATE VIEW quorum.subscriptions AS
	SELECT s.name, s.owner, s.enabled, s.node_name, s.publications, s.slot_name,
		   p.applied_lsn, p.tables, p.tables_syncing, s.last_error
	FROM quorum.subscription AS s,
		 LATERAL (SELECT (array_agg(lsn) FILTER (WHERE state IS NULL))[1] AS applied_lsn,
						 count(state) AS tables, count(*) FILTER (WHERE state <> 'r') AS tables_syncing
				  FROM quorum.subscription_progress WHERE id = s.id) AS p;
REVOKE ALL ON quorum.subscriptions FROM PUBLIC;
GRANT SELECT ON quorum.subscriptions TO quorum_admin, pg_monitor;
COMMENT ON VIEW quorum.subscriptions IS
	'the subscriptions that follow the leader; the same on all nodes';
COMMENT ON COLUMN quorum.subscriptions.name IS 'name of the subscription';
COMMENT ON COLUMN quorum.subscriptions.owner IS 'name of its owner';
COMMENT ON COLUMN quorum.subscriptions.enabled IS 'whether the subscription is enabled';
COMMENT ON COLUMN quorum.subscriptions.node_name IS 'the node that last ran the subscription';
COMMENT ON COLUMN quorum.subscriptions.publications IS 'the publications that it reads';
COMMENT ON COLUMN quorum.subscriptions.slot_name IS 'its replication slot on the publisher';
COMMENT ON COLUMN quorum.subscriptions.applied_lsn IS
	'the publisher''s LSN of the last transaction applied';
COMMENT ON COLUMN quorum.subscriptions.tables IS 'number of tables that the subscription writes';
COMMENT ON COLUMN quorum.subscriptions.tables_syncing IS
	'number of tables that have not finished their initial sync';
COMMENT ON COLUMN quorum.subscriptions.last_error IS
	'why the leader could not take it over, or has disabled it';
