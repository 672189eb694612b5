/*
 * locks.sql
 *	  Cluster-wide locks.  A lock is a lease with a fencing token.
 */

CREATE TABLE quorum.lease
(
	name          text COLLATE "C" PRIMARY KEY,
	token         bigint NOT NULL,
	renewed       bigint NOT NULL,
	ttl_ms        bigint,
	data          jsonb,
	node_id       int,
	server_start  timestamptz,
	pid           int,
	session_start timestamptz
);
CREATE INDEX lease_of_session ON quorum.lease (node_id) WHERE node_id IS NOT NULL;
REVOKE ALL ON quorum.lease FROM PUBLIC;
COMMENT ON TABLE quorum.lease IS 'internal: locks; see the view quorum.locks';
COMMENT ON COLUMN quorum.lease.name IS 'name of the lock';
COMMENT ON COLUMN quorum.lease.token IS 'of its last holder: a place in the log, so it only grows';
COMMENT ON COLUMN quorum.lease.renewed IS
	'place in the log after which it was taken or renewed: each node counts its age from when it '
	'knew of that';
COMMENT ON COLUMN quorum.lease.ttl_ms IS
	'how long it lives unless it is renewed; NULL: as long as a session';
COMMENT ON COLUMN quorum.lease.data IS 'what its holder tells the others';
COMMENT ON COLUMN quorum.lease.node_id IS 'number of the session''s node';
COMMENT ON COLUMN quorum.lease.server_start IS 'start of the session''s server';
COMMENT ON COLUMN quorum.lease.pid IS 'process of the session';
COMMENT ON COLUMN quorum.lease.session_start IS 'start of the session';

/* A heartbeat for each node.  The locks of a node's sessions expire when its heartbeat stops. */
CREATE TABLE quorum.lease_keeper
(
	node_id      int PRIMARY KEY,
	server_start timestamptz NOT NULL,
	renewed      bigint NOT NULL
);
REVOKE ALL ON quorum.lease_keeper FROM PUBLIC;
COMMENT ON TABLE quorum.lease_keeper IS 'internal: nodes that keep locks of their sessions';
COMMENT ON COLUMN quorum.lease_keeper.node_id IS 'number of the node';
COMMENT ON COLUMN quorum.lease_keeper.server_start IS
	'start of its server: what sessions of an earlier one held is free';
COMMENT ON COLUMN quorum.lease_keeper.renewed IS
	'place in the log after which it has last said that it keeps them';

CREATE VIEW quorum.locks WITH (security_barrier) AS
	SELECT l.name, l.token, l.data, l.ttl_ms * interval '1 ms' AS ttl,
		   quorum.place_age(l.renewed) AS renewed_ago
	FROM quorum.lease AS l
	WHERE quorum.may_use_name(l.name)
	  AND CASE WHEN l.ttl_ms IS NOT NULL THEN quorum.place_age(l.renewed) < l.ttl_ms * interval '1 ms'
			   ELSE EXISTS (SELECT FROM quorum.lease_keeper AS k
							WHERE k.node_id = l.node_id AND k.server_start = l.server_start
							  AND quorum.place_age(k.renewed) < interval '5 s') END;
REVOKE ALL ON quorum.locks FROM PUBLIC;
GRANT SELECT ON quorum.locks TO quorum_client;
COMMENT ON VIEW quorum.locks IS
	'the cluster-wide locks that are held, limited to the names that the reader may use';
COMMENT ON COLUMN quorum.locks.name IS 'name of the lock';
COMMENT ON COLUMN quorum.locks.token IS
	'the holder''s fencing token, which increases with each new holder';
COMMENT ON COLUMN quorum.locks.data IS 'the data that the holder passed when it acquired the lock';
COMMENT ON COLUMN quorum.locks.ttl IS
	'time until the lock expires unless it is renewed; NULL if it lasts as long as the holder''s '
	'session';
COMMENT ON COLUMN quorum.locks.renewed_ago IS
	'time since this node learned of the last renewal, excluding time without a quorum';

/* These three commit a log entry of their own, whether or not the caller's transaction commits. */
CREATE FUNCTION quorum.try_lock(name text, ttl interval DEFAULT '30 s', data jsonb DEFAULT NULL)
	RETURNS bigint
	AS 'MODULE_PATHNAME', 'quorum_try_lock' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.try_lock(text, interval, jsonb) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.try_lock(text, interval, jsonb) TO quorum_client;
COMMENT ON FUNCTION quorum.try_lock(text, interval, jsonb) IS
	'acquires a cluster-wide lock and returns its fencing token, or NULL if it is held; with a '
	'NULL ttl it lasts as long as the session';

CREATE FUNCTION quorum.lock(
	name text, ttl interval DEFAULT '30 s', data jsonb DEFAULT NULL, wait interval DEFAULT '1 min')
	RETURNS bigint
	AS 'MODULE_PATHNAME', 'quorum_lock' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.lock(text, interval, jsonb, interval) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.lock(text, interval, jsonb, interval) TO quorum_client;
COMMENT ON FUNCTION quorum.lock(text, interval, jsonb, interval) IS
	'acquires a cluster-wide lock, waiting if necessary, and returns its fencing token; raises '
	'55P03 on timeout';

CREATE FUNCTION quorum.renew(name text, token bigint, ttl interval DEFAULT NULL) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_renew' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.renew(text, bigint, interval) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.renew(text, bigint, interval) TO quorum_client;
COMMENT ON FUNCTION quorum.renew(text, bigint, interval) IS
	'renews a lock for its ttl; raises Q0001 if the caller has lost it';

/* These two take effect with the caller's transaction. */
CREATE FUNCTION quorum.require_lock(name text, token bigint) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_require_lock' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.require_lock(text, bigint) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.require_lock(text, bigint) TO quorum_client;
COMMENT ON FUNCTION quorum.require_lock(text, bigint) IS
	'lets the transaction commit only if the lock is still held with this fencing token; '
	'otherwise raises Q0001';

CREATE FUNCTION quorum.unlock(name text, token bigint) RETURNS bool
	LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	name := quorum.use_name(name, 'lock');
	DELETE FROM quorum.lease AS l WHERE l.name = unlock.name AND l.token = unlock.token;
	IF NOT FOUND THEN
		RAISE WARNING 'lock "%" is not held with token %', name, token USING HINT = 'Somebody else may have had it meanwhile.';
	END IF;
	RETURN FOUND;
END
$$;
REVOKE ALL ON FUNCTION quorum.unlock(text, bigint) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.unlock(text, bigint) TO quorum_client;
COMMENT ON FUNCTION quorum.unlock(text, bigint) IS
	'releases a lock at commit; returns false if the caller no longer held it';

/* For the services worker.  It skips locked rows, because waiting would delay the heartbeat. */
CREATE FUNCTION quorum.keep_sessions(node_id int, place bigint, is_wanted bool) RETURNS int
	LANGUAGE plpgsql VOLATILE STRICT SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	kept int;
BEGIN
	/* One that a client is just giving back is left to him: who waited for him would not keep the others. */
	DELETE FROM quorum.lease AS l
		WHERE l.name = ANY (ARRAY(SELECT o.name FROM quorum.lease AS o
								  WHERE o.node_id = keep_sessions.node_id
									AND (o.server_start <> pg_postmaster_start_time()
										 OR NOT EXISTS (SELECT FROM pg_stat_get_activity(o.pid) AS a WHERE a.backend_start = o.session_start))
								  FOR UPDATE OF o SKIP LOCKED));
	SELECT count(*) INTO kept FROM quorum.lease AS l WHERE l.node_id = keep_sessions.node_id;
	IF is_wanted AND kept = 0 THEN
		kept := 1;
	END IF;
	IF place > 0 AND kept > 0 THEN
		INSERT INTO quorum.lease_keeper AS k VALUES (node_id, pg_postmaster_start_time(), place)
			ON CONFLICT ON CONSTRAINT lease_keeper_pkey DO UPDATE SET server_start = excluded.server_start, renewed = excluded.renewed;
	END IF;
	RETURN kept;
END
$$;
REVOKE ALL ON FUNCTION quorum.keep_sessions(int, bigint, bool) FROM PUBLIC;
COMMENT ON FUNCTION quorum.keep_sessions(int, bigint, bool) IS
	'internal: frees the locks of this node''s sessions that have ended, and keeps the others; '
	'returns how many';
