/*
 * pg_quorum--1.5--1.6.sql
 *	  What extension 1.6 changes in 1.5.  Each change is also in install/, so that a new installation
 *	  equals an updated one; see README.
 *
 * There is one section per subject, in alphabetical order, with its objects, comments and privileges.
 */
\echo Use "ALTER EXTENSION pg_quorum UPDATE TO '1.6'" to load this file. \quit

/* The server resets this at the end of the script. */
SET LOCAL search_path = pg_catalog, pg_temp;

/* ---- overwrite ---- */

/* No command renames a parameter, and a new function would lack the administrator's grants. */
UPDATE pg_proc
	SET proargnames = array_replace(array_replace(proargnames, 'keep_rows', 'overwrite'),
									'discard', 'overwrite')
	WHERE pronamespace = 'quorum'::regnamespace AND proargnames && '{keep_rows, discard}';

COMMENT ON FUNCTION quorum.join(text, text, text, text, bool, bool) IS
	'joins this server to the cluster at via, whose nodes log in with this password; overwrite '
	'replaces its rows in replicated tables with the cluster''s';
COMMENT ON FUNCTION quorum.join_cluster(text, text, text, bool, bool) IS
	'joins this server to the cluster at via, and waits until it has caught up; overwrite '
	'replaces its rows in replicated tables with the cluster''s';

/* ---- superseded functions ---- */

CREATE OR REPLACE FUNCTION quorum.record_slots(report jsonb) RETURNS void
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

DROP FUNCTION quorum.node_counters(), quorum.node_counters_1_1(), quorum.node_counters_1_2(),
	quorum.node_members_1_1(), quorum.node_members_1_2(), quorum.node_status_1_1(),
	quorum.node_status_1_2(), quorum.token_samples();

/* ---- voters ---- */

CREATE FUNCTION quorum.wants_vote() RETURNS boolean
	AS 'MODULE_PATHNAME', 'quorum_wants_vote' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.wants_vote() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.wants_vote() TO quorum_peer;
COMMENT ON FUNCTION quorum.wants_vote() IS
	'internal: whether this node has joined to become a voter once there are three nodes';
