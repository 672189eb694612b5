/*
 * slots.sql
 *	  Cluster slots: logical replication slots whose consumers can continue after a failover.
 */

/* ---- state; both tables are replicated from the first report on ---- */

/* A slot's position is a log index, because LSNs differ between nodes. */
CREATE TABLE quorum.slot
(
	slot_name       text COLLATE "C" PRIMARY KEY,
	plugin          text NOT NULL,
	slot_id         bigint NOT NULL,
	lineage         bigint NOT NULL,
	confirmed_index bigint NOT NULL,
	confirmed_at    timestamptz NOT NULL
);
REVOKE ALL ON quorum.slot FROM PUBLIC;
COMMENT ON TABLE quorum.slot IS 'internal: the cluster slots; see the view quorum.slots';
COMMENT ON COLUMN quorum.slot.slot_name IS 'name of the slot';
COMMENT ON COLUMN quorum.slot.plugin IS 'its output plugin';
COMMENT ON COLUMN quorum.slot.slot_id IS
	'random number that tells it from an earlier slot of its name';
COMMENT ON COLUMN quorum.slot.lineage IS
	'identifies the cluster and generation that it was created in';
COMMENT ON COLUMN quorum.slot.confirmed_index IS 'log index up to which its consumer has confirmed';
COMMENT ON COLUMN quorum.slot.confirmed_at IS 'when that index was recorded';

CREATE TABLE quorum.node_slot
(
	node_id        int,
	slot_name      text COLLATE "C",
	lineage        bigint NOT NULL,
	kind           "char",
	plugin         text NOT NULL,
	active         bool NOT NULL,
	first_index    bigint NOT NULL,
	retained_bytes bigint NOT NULL,
	problem        text,
	reported_at    timestamptz NOT NULL,
	PRIMARY KEY (node_id, slot_name, kind)
);
REVOKE ALL ON quorum.node_slot FROM PUBLIC;
COMMENT ON TABLE quorum.node_slot IS 'internal: each node''s last report on its logical slots';
COMMENT ON COLUMN quorum.node_slot.node_id IS 'number of the node';
COMMENT ON COLUMN quorum.node_slot.slot_name IS 'name of the slot';
COMMENT ON COLUMN quorum.node_slot.lineage IS 'identifies the cluster and generation of the node';
COMMENT ON COLUMN quorum.node_slot.kind IS
	'a: the anchor; c: copy of a cluster slot; l: local slot';
COMMENT ON COLUMN quorum.node_slot.plugin IS 'its output plugin';
COMMENT ON COLUMN quorum.node_slot.active IS 'a process was using the slot';
COMMENT ON COLUMN quorum.node_slot.first_index IS
	'of the anchor: the lowest position that can be served';
COMMENT ON COLUMN quorum.node_slot.retained_bytes IS 'WAL that the node keeps for the slot';
COMMENT ON COLUMN quorum.node_slot.problem IS 'why the slot cannot be used there; NULL if it can';
COMMENT ON COLUMN quorum.node_slot.reported_at IS 'when the report was recorded';

CREATE FUNCTION quorum.record_slots(report jsonb) RETURNS void
	LANGUAGE plpgsql VOLATILE STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	reporter int := report->>'node_id';
	own_lineage bigint := report->>'lineage';
BEGIN
	/* The first report only has the tables replicated.  Its node sends it again. */
	IF NOT EXISTS (SELECT FROM quorum.replicated_table WHERE relation = 'quorum.slot'::regclass) THEN
		LOCK TABLE quorum.slot IN SHARE ROW EXCLUSIVE MODE;
		PERFORM quorum.replicate(t) FROM unnest('{quorum.slot, quorum.node_slot}'::regclass[]) AS t
		WHERE t NOT IN (SELECT relation FROM quorum.replicated_table);
		RETURN;
	END IF;

	DELETE FROM quorum.slot
	WHERE slot_id IN (SELECT jsonb_array_elements_text(report->'dropped')::bigint);
	INSERT INTO quorum.slot
		SELECT slot_name, plugin, slot_id, own_lineage, confirmed_index, now()
		FROM jsonb_populate_recordset(NULL::quorum.slot, report->'created')
		ON CONFLICT DO NOTHING;
	UPDATE quorum.slot AS s SET confirmed_index = r.confirmed_index, confirmed_at = now()
	FROM jsonb_populate_recordset(NULL::quorum.slot, report->'advanced') AS r
	WHERE s.slot_id = r.slot_id AND s.confirmed_index < r.confirmed_index;

	DELETE FROM quorum.node_slot
	WHERE node_id = reporter OR lineage <> own_lineage
		OR node_id NOT IN (SELECT m.node_id FROM quorum.node_members() AS m);
	INSERT INTO quorum.node_slot
		SELECT reporter, slot_name, own_lineage, kind, plugin, active, first_index, retained_bytes,
			   problem, now()
		FROM jsonb_populate_recordset(NULL::quorum.node_slot, report->'node_slots')
		/* The last report of a worker that has ended may have committed since the DELETE began. */
		ON CONFLICT (node_id, slot_name, kind) DO UPDATE
		SET lineage = excluded.lineage, plugin = excluded.plugin, active = excluded.active,
			first_index = excluded.first_index, retained_bytes = excluded.retained_bytes,
			problem = excluded.problem, reported_at = excluded.reported_at;
END
$$;
REVOKE ALL ON FUNCTION quorum.record_slots(jsonb) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.record_slots(jsonb) TO quorum_peer;
COMMENT ON FUNCTION quorum.record_slots(jsonb) IS
	'internal: each node calls it on the leader, which records the state of that node''s slots';

/* ---- monitoring ---- */

CREATE FUNCTION quorum.node_slots(
	OUT slot_name text, OUT kind text, OUT node_name text, OUT plugin text, OUT active bool,
	OUT confirmed_index bigint, OUT lag_entries bigint, OUT confirmed_at timestamptz,
	OUT retained_bytes bigint, OUT can_serve bool, OUT problem text, OUT reported_at timestamptz)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_node_slots' LANGUAGE C VOLATILE ROWS 10;
COMMENT ON FUNCTION quorum.node_slots() IS 'internal: beneath the view quorum.slots';

CREATE VIEW quorum.slots AS SELECT * FROM quorum.node_slots();
GRANT SELECT ON quorum.slots TO PUBLIC;
COMMENT ON VIEW quorum.slots IS 'the logical replication slots of this database, per slot and node';
COMMENT ON COLUMN quorum.slots.slot_name IS 'name of the slot';
COMMENT ON COLUMN quorum.slots.kind IS
	'cluster; local; or anchor, which retains WAL for all cluster slots';
COMMENT ON COLUMN quorum.slots.node_name IS 'the node that this row describes';
COMMENT ON COLUMN quorum.slots.plugin IS 'the output plugin';
COMMENT ON COLUMN quorum.slots.active IS 'the slot is in use on that node';
COMMENT ON COLUMN quorum.slots.confirmed_index IS
	'for a cluster slot, the log index that its consumer has confirmed';
COMMENT ON COLUMN quorum.slots.lag_entries IS
	'for a cluster slot, the number of log entries after confirmed_index';
COMMENT ON COLUMN quorum.slots.confirmed_at IS
	'for a cluster slot, when confirmed_index last advanced';
COMMENT ON COLUMN quorum.slots.retained_bytes IS 'WAL that the node keeps for the slot';
COMMENT ON COLUMN quorum.slots.can_serve IS 'the consumer can continue on that node';
COMMENT ON COLUMN quorum.slots.problem IS 'why the consumer cannot continue on that node';
COMMENT ON COLUMN quorum.slots.reported_at IS 'when the node last reported on the slot';

CREATE FUNCTION quorum.wal_free_bytes() RETURNS bigint
	AS 'MODULE_PATHNAME', 'quorum_wal_free_bytes' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.wal_free_bytes() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.wal_free_bytes() TO quorum_admin, pg_monitor;
COMMENT ON FUNCTION quorum.wal_free_bytes() IS 'free space on the file system of this node''s WAL';

/* ---- administration ---- */

CREATE FUNCTION quorum.drop_slot(slot_name text) RETURNS void
	LANGUAGE plpgsql VOLATILE STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	is_cluster_slot bool;
BEGIN
	DELETE FROM quorum.slot AS s WHERE s.slot_name = drop_slot.slot_name;
	is_cluster_slot := FOUND;
	DELETE FROM quorum.node_slot AS s WHERE s.slot_name = drop_slot.slot_name AND s.kind = 'l';
	IF NOT FOUND AND NOT is_cluster_slot THEN
		RAISE undefined_object USING
			MESSAGE = format('replication slot "%s" is neither a cluster slot nor a listed local slot', slot_name),
			HINT = 'See quorum.slots.';
	END IF;
END
$$;
REVOKE ALL ON FUNCTION quorum.drop_slot(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.drop_slot(text) TO quorum_admin;
COMMENT ON FUNCTION quorum.drop_slot(text) IS
	'drops a cluster slot on all nodes, and unlists local slots of that name until their nodes '
	'report again';

CREATE FUNCTION quorum.advance_slot(slot_name text, upto_lsn pg_lsn) RETURNS void
	LANGUAGE plpgsql VOLATILE STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	upto_index bigint;
BEGIN
	IF NOT EXISTS (SELECT FROM quorum.slot AS s WHERE s.slot_name = advance_slot.slot_name) THEN
		RAISE undefined_object USING
			MESSAGE = format('cluster slot "%s" does not exist', slot_name),
			HINT = 'See quorum.slots.  For a local slot, use pg_replication_slot_advance().';
	END IF;
	upto_index := quorum.index_at_position(upto_lsn);
	UPDATE quorum.slot AS s SET confirmed_index = upto_index, confirmed_at = now()
	WHERE s.slot_name = advance_slot.slot_name AND s.confirmed_index < upto_index;
END
$$;
REVOKE ALL ON FUNCTION quorum.advance_slot(text, pg_lsn) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.advance_slot(text, pg_lsn) TO quorum_admin;
COMMENT ON FUNCTION quorum.advance_slot(text, pg_lsn) IS
	'makes a cluster slot skip all transactions that begin at or before the position';

CREATE FUNCTION quorum.current_position() RETURNS pg_lsn
	AS 'MODULE_PATHNAME', 'quorum_current_position' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.current_position() IS
	'the counterpart of pg_current_wal_lsn() for cluster slots: a position at or after all '
	'acknowledged commits';

CREATE FUNCTION quorum.index_at_position(pg_lsn) RETURNS bigint
	AS 'MODULE_PATHNAME', 'quorum_index_at_position' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.index_at_position(pg_lsn) FROM PUBLIC;
COMMENT ON FUNCTION quorum.index_at_position(pg_lsn) IS
	'internal: log index of the last transaction that begins at or before the position';
