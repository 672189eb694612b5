/*
 * pg_quorum--1.0--1.1.sql
 *	  What extension 1.1 has beyond 1.0.  CREATE EXTENSION runs the script of 1.0 and then this one, so a new installation is the same as an updated one.
 *
 * A node's library is replaced first, and its extension updated at leisure.  So the library also serves databases that are at 1.0, and other nodes may be:
 *	- A C function that 1.0 names keeps its arguments and the columns of its result.  One that gets more is a new function, here and in C, with _1_1
 *	  behind its name; the old one stays.
 *	- A view gets columns at its end, by CREATE OR REPLACE VIEW: views and functions of users rest on it, and their privileges stay.
 *	- A new function is open to PUBLIC until its section revokes that.
 *
 * A section for each subject, in the order of the alphabet, with all that belongs to it: objects, comments, privileges.
 */
\echo Use "ALTER EXTENSION pg_quorum UPDATE TO '1.1'" to load this file. \quit

/* ---- quorum.alter_node ---- */

CREATE FUNCTION quorum.alter_node(node_name text, conninfo text) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_alter_node' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.alter_node(text, text)
	IS 'the other nodes reach that one at another address from now on; it may be down, and after a move of all nodes there need be no leader';

CREATE FUNCTION quorum.request_address(node_id int, conninfo text) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_request_address' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.request_address(int, text) IS 'internal: another node asks the leader for a change of a member''s address';

REVOKE ALL ON FUNCTION quorum.alter_node(text, text), quorum.request_address(int, text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.alter_node(text, text) TO quorum_admin;
GRANT EXECUTE ON FUNCTION quorum.request_address(int, text) TO quorum_admin, quorum_peer;

/* ---- quorum.conflicts ---- */

COMMENT ON COLUMN quorum.conflicts.log_index IS 'log index of the one that lost; NULL: it held a lock that the other one needed, and was never proposed';

/* ---- quorum.create_cluster_from_backup ---- */

CREATE FUNCTION quorum.create_cluster_from_backup(node_name text, conninfo text, writes text DEFAULT 'any') RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_create_cluster_from_backup' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.create_cluster_from_backup(text, text, text)
	IS 'this instance, restored from a backup of a node, becomes the first one of a new cluster with its replicated tables; the earlier cluster hears nothing of it';
REVOKE ALL ON FUNCTION quorum.create_cluster_from_backup(text, text, text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.create_cluster_from_backup(text, text, text) TO quorum_admin;

/* ---- quorum.nodes ---- */

CREATE FUNCTION quorum.node_members_1_1(OUT node_id int, OUT node_name text, OUT conninfo text, OUT is_voter bool, OUT is_leader bool,
										OUT reachable bool, OUT accepted_index bigint, OUT applied_index bigint,
										OUT lag_entries bigint, OUT last_contact timestamptz, OUT round_trip interval, OUT as_voter bool,
										OUT link_state text, OUT link_kind text, OUT link_error text, OUT link_since timestamptz,
										OUT newest_log_format int, OUT role text, OUT trouble text, OUT last_error text,
										OUT stopped_at_index bigint, OUT blocked_by int, OUT lag_time interval, OUT journal_sync_time interval,
										OUT leader_priority int, OUT version text, OUT server_version text, OUT reported_at timestamptz)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_node_members_1_1' LANGUAGE C VOLATILE ROWS 5;
COMMENT ON FUNCTION quorum.node_members_1_1() IS 'internal: beneath the view quorum.nodes';

CREATE OR REPLACE VIEW quorum.nodes AS
	SELECT node_name, conninfo, is_voter, as_voter, is_leader, reachable, accepted_index, applied_index, lag_entries, last_contact, round_trip,
		   link_state, link_kind, link_error, link_since, newest_log_format,
		   role, trouble, last_error, stopped_at_index, blocked_by, lag_time, journal_sync_time, leader_priority, version, server_version, reported_at
	FROM quorum.node_members_1_1();
COMMENT ON VIEW quorum.nodes IS 'the members of the cluster, as they tell of themselves and of each other; what nobody can tell is NULL';
COMMENT ON COLUMN quorum.nodes.applied_index IS 'last log index whose effect is in its tables, as far as reported; of a node with version 1.0: up to which it knows the log to be chosen';
COMMENT ON COLUMN quorum.nodes.lag_entries IS 'entries that were chosen and not yet in its tables when it last reported; of one that is silent, by now';
COMMENT ON COLUMN quorum.nodes.link_state IS 'the links of the other members to it, the worst of them: connecting, up, down, or refused, which somebody has to see to';
COMMENT ON COLUMN quorum.nodes.link_kind IS 'what that link has taken: a walsender, or an ordinary connection, for which applications compete';
COMMENT ON COLUMN quorum.nodes.link_error IS 'which member''s link is not up, and why';
COMMENT ON COLUMN quorum.nodes.link_since IS 'since when its state is this';
COMMENT ON COLUMN quorum.nodes.newest_log_format IS 'that its version of pg_quorum understands; see log_format in quorum.status';
COMMENT ON COLUMN quorum.nodes.role IS 'leader, follower, candidate, learner, witness, stopped, or removed, as it says; NULL: it is not heard';
COMMENT ON COLUMN quorum.nodes.trouble IS 'what to look at: stopped, not applying, refused, unreachable, link down, impaired, blocked, slow disk, or lagging; NULL: nothing';
COMMENT ON COLUMN quorum.nodes.last_error IS 'as last_error in its quorum.status';
COMMENT ON COLUMN quorum.nodes.stopped_at_index IS 'log index of the entry at which it stands still; NULL: it goes on';
COMMENT ON COLUMN quorum.nodes.blocked_by IS 'process there whose lock that entry waits for';
COMMENT ON COLUMN quorum.nodes.lag_time IS 'for how long the first entry that is not in its tables has been chosen; 0: it has all';
COMMENT ON COLUMN quorum.nodes.journal_sync_time IS 'how long its journal takes to be durable, of late; NULL: nothing was written';
COMMENT ON COLUMN quorum.nodes.leader_priority IS 'its setting quorum.leader_priority';
COMMENT ON COLUMN quorum.nodes.version IS 'of pg_quorum there; NULL: 1.0, which does not tell';
COMMENT ON COLUMN quorum.nodes.server_version IS 'of PostgreSQL there';
COMMENT ON COLUMN quorum.nodes.reported_at IS 'when it told what stands here; an old time: it is not heard any more';

/* ---- quorum.notify ---- */

CREATE FUNCTION quorum.notify(channel text, payload text) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_notify' LANGUAGE C VOLATILE PARALLEL RESTRICTED;
COMMENT ON FUNCTION quorum.notify(text, text) IS 'internal: calls of pg_notify() become calls of this one, so that the listeners of all nodes hear of them';

/* Where ALTER DEFAULT PRIVILEGES keeps new functions from PUBLIC, nobody could call pg_notify() any more. */
GRANT EXECUTE ON FUNCTION quorum.notify(text, text) TO PUBLIC;

/* ---- witnesses ---- */

CREATE FUNCTION quorum.join_as_witness(node_name text, conninfo text, via text) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_join_as_witness' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.join_as_witness(text, text, text)
	IS 'makes this instance a witness of the cluster that via leads to: it votes, holds no tables, and never leads';

CREATE FUNCTION quorum.request_witness(node_name text, conninfo text, instance_id text, OUT cluster_id text, OUT node_id int, OUT config_slot bigint, OUT config bytea)
	AS 'MODULE_PATHNAME', 'quorum_request_witness' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.request_witness(text, text, text) IS 'internal: a joining instance calls it on the leader, which adds it to the cluster as a witness';

REVOKE ALL ON FUNCTION quorum.join_as_witness(text, text, text), quorum.request_witness(text, text, text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.join_as_witness(text, text, text), quorum.request_witness(text, text, text) TO quorum_admin;

/* ---- one writer ---- */

DO $$
BEGIN
	IF NOT EXISTS (SELECT FROM pg_catalog.pg_roles WHERE rolname = 'quorum_writer') THEN
		CREATE ROLE quorum_writer NOLOGIN;
		COMMENT ON ROLE quorum_writer IS 'pg_quorum: members are let in only where they can write, so a pooler or a load balancer finds the writer';
	END IF;
END
$$;

CREATE FUNCTION quorum.create_cluster(node_name text, conninfo text, writes text) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_create_cluster_1_1' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.create_cluster(text, text, text)
	IS 'makes this node the first of a new cluster; conninfo is how the other nodes will reach it; writes: see quorum.set_writes()';

CREATE FUNCTION quorum.set_writes(writes text) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_set_writes' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.set_writes(text)
	IS 'leader: one node at a time takes writes, as one server does, and clients find it by their list of hosts; any: each node does';

CREATE FUNCTION quorum.request_writes(writes int) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_request_writes' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.request_writes(int) IS 'internal: set_writes() on another node asks the leader';

CREATE FUNCTION quorum.is_writer() RETURNS bool
	AS 'MODULE_PATHNAME', 'quorum_is_writer' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.is_writer() IS 'does this node take writes of replicated tables now? Never waits';

CREATE FUNCTION quorum.is_ready() RETURNS bool
	AS 'MODULE_PATHNAME', 'quorum_is_ready' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.is_ready() IS 'is this node a member that hears a quorum and applies the log? Never waits';

CREATE FUNCTION quorum.connection_string(format text DEFAULT 'libpq') RETURNS text
	AS 'MODULE_PATHNAME', 'quorum_connection_string' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.connection_string(text) IS 'how a client finds the writer, without user and password; format: libpq or jdbc';

REVOKE ALL ON FUNCTION quorum.create_cluster(text, text, text), quorum.set_writes(text), quorum.request_writes(int) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.create_cluster(text, text, text), quorum.set_writes(text), quorum.request_writes(int) TO quorum_admin;
GRANT EXECUTE ON FUNCTION quorum.request_writes(int) TO quorum_peer;

/* ---- quorum.position ---- */

/* The transaction of log index i sets row i % 64 to i, as those of one node commit side by side.  No index, for the same reason as at quorum.position. */
CREATE TABLE quorum.position_ring
(
	place		 bigint NOT NULL,
	log_index	 bigint NOT NULL
)
WITH (fillfactor = 10, autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_scale_factor = 0);
INSERT INTO quorum.position_ring (place, log_index)	/* neighbours in the log lie on different pages */
	SELECT place, 0 FROM pg_catalog.generate_series(0, 63) AS place ORDER BY place % 4, place;
GRANT SELECT ON quorum.position_ring TO quorum_admin;

COMMENT ON TABLE quorum.position_ring IS 'internal: which of the last log entries are in the tables; never write to it';
COMMENT ON COLUMN quorum.position_ring.place IS 'log_index modulo 64';
COMMENT ON COLUMN quorum.position_ring.log_index IS 'the last entry of that place that a session of this node has committed; 0: none';
COMMENT ON TABLE quorum.position IS 'internal: how far the log is in the tables, together with quorum.position_ring; never write to it';
COMMENT ON COLUMN quorum.position.applied_index IS 'all up to this log index is in the tables';

/* ---- services: locks, queues, settings ---- */

DO $$
BEGIN
	IF NOT EXISTS (SELECT FROM pg_catalog.pg_roles WHERE rolname = 'quorum_client') THEN
		CREATE ROLE quorum_client NOLOGIN;
		COMMENT ON ROLE quorum_client IS 'pg_quorum: may use locks, queues and settings of the cluster';
	END IF;
END
$$;

/*
 * They are replicated with the first use of the services in a cluster (src/services/keeper.c).  Where another node was updated first, they have come by the log already.
 */
DO $$
BEGIN
	IF pg_catalog.to_regclass('quorum.lease') IS NOT NULL THEN
		ALTER EXTENSION pg_quorum ADD TABLE quorum.lease;
		ALTER EXTENSION pg_quorum ADD TABLE quorum.lease_keeper;
		ALTER EXTENSION pg_quorum ADD TABLE quorum.message;
		ALTER EXTENSION pg_quorum ADD TABLE quorum.setting;
		ALTER EXTENSION pg_quorum ADD TABLE quorum.name_rule;
		ALTER EXTENSION pg_quorum ADD TABLE quorum.transaction_token;
		RETURN;
	END IF;
	CREATE TABLE quorum.lease
	(
		name		 text COLLATE "C" PRIMARY KEY,
		token		 bigint NOT NULL,
		renewed		 bigint NOT NULL,
		ttl_ms		 bigint,
		data		 jsonb,
		node_id		 int,
		server_start timestamptz,
		pid			 int,
		session_start timestamptz
	);
	CREATE INDEX lease_of_session ON quorum.lease (node_id) WHERE node_id IS NOT NULL;
	CREATE TABLE quorum.lease_keeper
	(
		node_id		 int PRIMARY KEY,
		server_start timestamptz NOT NULL,
		renewed		 bigint NOT NULL
	);
	CREATE TABLE quorum.message
	(
		queue		 text COLLATE "C" NOT NULL,
		id			 text COLLATE "C" NOT NULL,
		state		 text COLLATE "C" NOT NULL,
		priority	 int NOT NULL,
		sent		 bigint NOT NULL,
		not_before	 timestamptz,
		token		 bigint,
		renewed		 bigint,
		ttl_ms		 bigint,
		attempt		 int NOT NULL,
		max_attempts int NOT NULL,
		body		 jsonb,
		PRIMARY KEY (queue, id)
	);
	CREATE INDEX message_ready ON quorum.message (queue, priority DESC, sent) WHERE state = 'ready';
	CREATE INDEX message_taken ON quorum.message (queue) WHERE state = 'taken';
	CREATE INDEX message_done ON quorum.message (renewed) WHERE state = 'done';
	CREATE INDEX message_dead ON quorum.message (renewed) WHERE state = 'dead';
	CREATE TABLE quorum.setting
	(
		key			 text COLLATE "C" PRIMARY KEY,
		value		 jsonb NOT NULL,
		version		 bigint NOT NULL
	);
	CREATE TABLE quorum.name_rule
	(
		prefix		 text COLLATE "C",
		role_name	 name,
		PRIMARY KEY (prefix, role_name)
	);
	CREATE TABLE quorum.transaction_token
	(
		token		 bigint PRIMARY KEY,
		log_index	 bigint NOT NULL,
		owner		 bigint NOT NULL,
		is_committed bool NOT NULL
	);
	CREATE INDEX transaction_token_log_index ON quorum.transaction_token (log_index);
END
$$;

COMMENT ON TABLE quorum.lease IS 'internal: locks; see the view quorum.locks';
COMMENT ON COLUMN quorum.lease.name IS 'name of the lock';
COMMENT ON COLUMN quorum.lease.token IS 'of its last holder: a place in the log, so it only grows';
COMMENT ON COLUMN quorum.lease.renewed IS 'place in the log after which it was taken or renewed: each node counts its age from when it knew of that';
COMMENT ON COLUMN quorum.lease.ttl_ms IS 'how long it lives unless it is renewed; NULL: as long as a session';
COMMENT ON COLUMN quorum.lease.data IS 'what its holder tells the others';
COMMENT ON COLUMN quorum.lease.node_id IS 'number of the session''s node';
COMMENT ON COLUMN quorum.lease.server_start IS 'start of the session''s server';
COMMENT ON COLUMN quorum.lease.pid IS 'process of the session';
COMMENT ON COLUMN quorum.lease.session_start IS 'start of the session';
COMMENT ON TABLE quorum.lease_keeper IS 'internal: nodes that keep locks of their sessions';
COMMENT ON COLUMN quorum.lease_keeper.node_id IS 'number of the node';
COMMENT ON COLUMN quorum.lease_keeper.server_start IS 'start of its server: what sessions of an earlier one held is free';
COMMENT ON COLUMN quorum.lease_keeper.renewed IS 'place in the log after which it has last said that it keeps them';
COMMENT ON TABLE quorum.message IS 'internal: queues; see the view quorum.messages';
COMMENT ON COLUMN quorum.message.queue IS 'name of the queue';
COMMENT ON COLUMN quorum.message.id IS 'the sender''s name for it, once in the queue';
COMMENT ON COLUMN quorum.message.state IS 'ready, taken, done or dead';
COMMENT ON COLUMN quorum.message.priority IS 'the higher, the sooner';
COMMENT ON COLUMN quorum.message.sent IS 'place in the log behind which it was sent';
COMMENT ON COLUMN quorum.message.not_before IS 'it is not handed out earlier, by the servers'' clocks';
COMMENT ON COLUMN quorum.message.token IS 'of its last consumer';
COMMENT ON COLUMN quorum.message.renewed IS 'place in the log after which it was taken, extended or ended';
COMMENT ON COLUMN quorum.message.ttl_ms IS 'how long its consumer has, from then on';
COMMENT ON COLUMN quorum.message.attempt IS 'how often it was taken';
COMMENT ON COLUMN quorum.message.max_attempts IS 'then it is dead';
COMMENT ON COLUMN quorum.message.body IS 'its content; NULL once it is done';
COMMENT ON TABLE quorum.setting IS 'internal: keys and values; see the view quorum.settings';
COMMENT ON COLUMN quorum.setting.key IS 'its name';
COMMENT ON COLUMN quorum.setting.value IS 'its value';
COMMENT ON COLUMN quorum.setting.version IS 'a place in the log: it grows with each change';
COMMENT ON TABLE quorum.name_rule IS 'internal: who may use which names; see quorum.reserve_names()';
COMMENT ON COLUMN quorum.name_rule.prefix IS 'names that begin so';
COMMENT ON COLUMN quorum.name_rule.role_name IS 'are for members of this role';
COMMENT ON TABLE quorum.transaction_token IS 'internal: what became of transactions with a quorum.token, for three days; see quorum.outcome()';
COMMENT ON COLUMN quorum.transaction_token.token IS 'hash of the token; in the row of 0 stands up to where in the log tokens may be missing';
COMMENT ON COLUMN quorum.transaction_token.log_index IS 'where in the log it was committed, or given up';
COMMENT ON COLUMN quorum.transaction_token.owner IS 'hash of the name of the role that has logged in';
COMMENT ON COLUMN quorum.transaction_token.is_committed IS 'false: quorum.outcome() gave it up';

/* What the functions below rest on. */

/* An assignment of what it returns costs less than PERFORM, which runs a query. */
CREATE FUNCTION quorum.use_name(name text, what text) RETURNS text
	AS 'MODULE_PATHNAME', 'quorum_use_name' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.use_name(text, text) IS 'internal: returns the name; refuses one that the caller may not use, and waits until the services'' tables are replicated';

CREATE FUNCTION quorum.use_services() RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_use_services' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.use_services() IS 'internal: waits until the services'' tables are replicated';

CREATE FUNCTION quorum.may_use_name(name text) RETURNS bool
	AS 'MODULE_PATHNAME', 'quorum_may_use_name' LANGUAGE C STABLE STRICT;
COMMENT ON FUNCTION quorum.may_use_name(text) IS 'internal: beneath the views of locks, messages and settings';

CREATE FUNCTION quorum.place() RETURNS bigint
	AS 'MODULE_PATHNAME', 'quorum_place' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.place() IS 'internal: the next place in the log, as far as this node has applied it';

CREATE FUNCTION quorum.place_age(place bigint) RETURNS interval
	AS 'MODULE_PATHNAME', 'quorum_place_age' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.place_age(bigint) IS 'internal: for how long this node has known what stands there, not counting time without a quorum';

/* Locks. */

CREATE FUNCTION quorum.try_lock(name text, ttl interval DEFAULT '30 s', data jsonb DEFAULT NULL) RETURNS bigint
	AS 'MODULE_PATHNAME', 'quorum_try_lock' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.try_lock(text, interval, jsonb)
	IS 'takes a lock that all nodes see, at once, and returns its token; NULL: another has it. ttl NULL: as long as this session lives';

CREATE FUNCTION quorum.lock(name text, ttl interval DEFAULT '30 s', data jsonb DEFAULT NULL, wait interval DEFAULT '1 min') RETURNS bigint
	AS 'MODULE_PATHNAME', 'quorum_lock' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.lock(text, interval, jsonb, interval) IS 'the same, and waits for it';

CREATE FUNCTION quorum.renew(name text, token bigint, ttl interval DEFAULT NULL) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_renew' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.renew(text, bigint, interval) IS 'the lock lives for its ttl from now on; Q0001: somebody else has it by now';

CREATE FUNCTION quorum.require_lock(name text, token bigint) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_require_lock' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.require_lock(text, bigint) IS 'the transaction commits only if the lock is still held with that token; else Q0001';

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
COMMENT ON FUNCTION quorum.unlock(text, bigint) IS 'gives the lock back when the transaction commits; false: it was not yours any more';

CREATE VIEW quorum.locks WITH (security_barrier) AS
	SELECT l.name, l.token, l.data, l.ttl_ms * interval '1 ms' AS ttl, quorum.place_age(l.renewed) AS renewed_ago
	FROM quorum.lease AS l
	WHERE quorum.may_use_name(l.name)
	  AND CASE WHEN l.ttl_ms IS NOT NULL THEN quorum.place_age(l.renewed) < l.ttl_ms * interval '1 ms'
			   ELSE EXISTS (SELECT FROM quorum.lease_keeper AS k
							WHERE k.node_id = l.node_id AND k.server_start = l.server_start AND quorum.place_age(k.renewed) < interval '5 s') END;
COMMENT ON VIEW quorum.locks IS 'the locks that somebody holds, as far as the reader may use their names';
COMMENT ON COLUMN quorum.locks.name IS 'name of the lock';
COMMENT ON COLUMN quorum.locks.token IS 'of its holder; the higher, the later';
COMMENT ON COLUMN quorum.locks.data IS 'what its holder has said';
COMMENT ON COLUMN quorum.locks.ttl IS 'how long it lives unless it is renewed; NULL: as long as its holder''s session';
COMMENT ON COLUMN quorum.locks.renewed_ago IS 'for how long this node has known of the last renewal, not counting time without a quorum';

/* Queues. */

CREATE FUNCTION quorum.send(queue text, body jsonb, id text DEFAULT NULL, priority int DEFAULT 0, delay interval DEFAULT NULL,
							max_attempts int DEFAULT 10) RETURNS text
	LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
	AS $$
BEGIN
	queue := quorum.use_name(queue, 'queue');
	id := coalesce(id, gen_random_uuid()::text);
	IF octet_length(id) NOT BETWEEN 1 AND 250 THEN
		RAISE EXCEPTION 'the id of a message has 1 to 250 bytes' USING ERRCODE = 'invalid_parameter_value';
	END IF;
	IF coalesce(max_attempts, 0) < 1 THEN
		RAISE EXCEPTION 'max_attempts must be at least 1' USING ERRCODE = 'invalid_parameter_value';
	END IF;
	IF octet_length(body::text) > 128 * 1024 THEN
		RAISE EXCEPTION 'the body of a message has at most 128 kB' USING ERRCODE = 'program_limit_exceeded',
			HINT = 'Put it into a table of your own, and send its key.';
	END IF;
	INSERT INTO quorum.message AS m (queue, id, state, priority, sent, not_before, attempt, max_attempts, body)
		VALUES (queue, id, 'ready', coalesce(priority, 0), quorum.place(), clock_timestamp() + delay, 0, max_attempts, body)
		ON CONFLICT ON CONSTRAINT message_pkey DO UPDATE
			SET state = 'ready', priority = excluded.priority, sent = excluded.sent, not_before = excluded.not_before,
				attempt = 0, max_attempts = excluded.max_attempts, body = excluded.body
			WHERE m.state = 'dead';
	RETURN id;
END
$$;
COMMENT ON FUNCTION quorum.send(text, jsonb, text, int, interval, int)
	IS 'puts a message into a queue when the transaction commits, once for each id, and returns the id; one that is dead is made ready again';

CREATE FUNCTION quorum.receive(queue text, max int DEFAULT 1, ttl interval DEFAULT '30 s', OUT id text, OUT token bigint, OUT attempt int, OUT body jsonb)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_receive' LANGUAGE C VOLATILE ROWS 1;
COMMENT ON FUNCTION quorum.receive(text, int, interval) IS 'takes messages that are ready, at once; who does not call done() or extend() within ttl loses them';

CREATE FUNCTION quorum.extend(queue text, id text, token bigint, ttl interval DEFAULT '30 s') RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_extend' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.extend(text, text, bigint, interval) IS 'gives the message''s consumer that much time from now on; 0 gives the message back; Q0001: somebody else has it by now';

CREATE FUNCTION quorum.done(queue text, id text, token bigint) RETURNS void
	LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
	AS $$
BEGIN
	queue := quorum.use_name(queue, 'queue');
	UPDATE quorum.message AS m SET state = 'done', renewed = quorum.place(), body = NULL
		WHERE m.queue = done.queue AND m.id = done.id AND m.token = done.token AND m.state = 'taken';
	IF NOT FOUND THEN
		RAISE EXCEPTION 'message "%" of queue "%" is no longer held with token %', id, queue, token
			USING ERRCODE = 'Q0001', HINT = 'Somebody else has it by now, or it is done. Roll back what you did for it.';
	END IF;
END
$$;
COMMENT ON FUNCTION quorum.done(text, text, bigint) IS 'the message is done when the transaction commits, together with what was done for it; Q0001: somebody else has it by now';

CREATE VIEW quorum.messages WITH (security_barrier) AS
	SELECT queue, id, state, priority, attempt, max_attempts, not_before, body
	FROM quorum.message
	WHERE quorum.may_use_name(queue);
COMMENT ON VIEW quorum.messages IS 'the messages of all queues that the reader may use; those that are done stay for a day, dead ones for 30 days';
COMMENT ON COLUMN quorum.messages.queue IS 'name of the queue';
COMMENT ON COLUMN quorum.messages.id IS 'the sender''s name for it';
COMMENT ON COLUMN quorum.messages.state IS 'ready; taken, by a consumer who has not said yet that it is done; done; or dead: it was taken max_attempts times in vain';
COMMENT ON COLUMN quorum.messages.priority IS 'the higher, the sooner';
COMMENT ON COLUMN quorum.messages.attempt IS 'how often it was taken';
COMMENT ON COLUMN quorum.messages.max_attempts IS 'then it is dead';
COMMENT ON COLUMN quorum.messages.not_before IS 'it is not handed out earlier';
COMMENT ON COLUMN quorum.messages.body IS 'its content; NULL once it is done';

/* Settings. */

CREATE FUNCTION quorum.set(key text, value jsonb, version bigint DEFAULT NULL) RETURNS bigint
	LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
	AS $$
DECLARE
	next bigint := quorum.place();
	new_version bigint;
BEGIN
	key := quorum.use_name(key, 'setting');
	IF value IS NULL THEN
		DELETE FROM quorum.setting AS s WHERE s.key = set.key AND s.version = coalesce(set.version, s.version)
			RETURNING greatest(next, s.version + 1) INTO new_version;
		IF new_version IS NULL AND coalesce(version, 0) = 0 AND NOT EXISTS (SELECT FROM quorum.setting AS s WHERE s.key = set.key) THEN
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
			USING ERRCODE = 'Q0001', HINT = 'Somebody else has changed it. Read it again, and decide anew.';
	END IF;
	RETURN new_version;
END
$$;
COMMENT ON FUNCTION quorum.set(text, jsonb, bigint)
	IS 'sets a value when the transaction commits, and returns its version; NULL deletes it. With a version: only if it still has that one, 0: only if there is none; else Q0001';

CREATE FUNCTION quorum.get(key text) RETURNS jsonb
	LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
	AS $$
BEGIN
	IF NOT quorum.may_use_name(key) THEN
		RAISE EXCEPTION 'permission denied for setting "%"', key USING ERRCODE = 'insufficient_privilege';
	END IF;
	RETURN (SELECT s.value FROM quorum.setting AS s WHERE s.key = get.key);
END
$$;
COMMENT ON FUNCTION quorum.get(text) IS 'the value of a setting; NULL: there is none';

CREATE VIEW quorum.settings WITH (security_barrier) AS
	SELECT key, value, version FROM quorum.setting WHERE quorum.may_use_name(key);
COMMENT ON VIEW quorum.settings IS 'the settings that the reader may use';
COMMENT ON COLUMN quorum.settings.key IS 'its name';
COMMENT ON COLUMN quorum.settings.value IS 'its value';
COMMENT ON COLUMN quorum.settings.version IS 'it grows with each change';

/* Who may use which names. */

CREATE FUNCTION quorum.reserve_names(prefix text, role_name name) RETURNS void
	LANGUAGE plpgsql VOLATILE STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp
	AS $$
BEGIN
	PERFORM quorum.use_services();
	PERFORM quote_ident(role_name)::regrole;
	INSERT INTO quorum.name_rule VALUES (prefix, role_name) ON CONFLICT DO NOTHING;
END
$$;
COMMENT ON FUNCTION quorum.reserve_names(text, name)
	IS 'names of locks, queues and settings that begin with the prefix are for members of that role, and of others that it was reserved for; the longest prefix decides';

CREATE FUNCTION quorum.release_names(prefix text, role_name name) RETURNS bool
	LANGUAGE plpgsql VOLATILE STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp
	AS $$
BEGIN
	DELETE FROM quorum.name_rule AS r WHERE r.prefix = release_names.prefix AND r.role_name = release_names.role_name;
	RETURN FOUND;
END
$$;
COMMENT ON FUNCTION quorum.release_names(text, name) IS 'takes quorum.reserve_names() back; false: there was no such rule';

/* For the keeper. */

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
COMMENT ON FUNCTION quorum.keep_sessions(int, bigint, bool) IS 'internal: frees the locks of this node''s sessions that have ended, and keeps the others; returns how many';

CREATE FUNCTION quorum.sweep_tokens(most int, age interval) RETURNS int
	LANGUAGE plpgsql VOLATILE STRICT SET search_path = pg_catalog, pg_temp
	AS $$
DECLARE
	old bigint[] := ARRAY(SELECT t.token
						  FROM (SELECT o.token, o.log_index FROM quorum.transaction_token AS o WHERE o.token <> 0 ORDER BY o.log_index LIMIT most) AS t
						  WHERE quorum.place_age(t.log_index) >= age);
	/* Before its first row the table was not there, so tokens of before may be missing. */
	missing bigint := CASE WHEN NOT EXISTS (SELECT FROM quorum.transaction_token WHERE token = 0) THEN quorum.place() END;
BEGIN
	IF old <> '{}' THEN
		SELECT greatest(missing, max(t.log_index)) INTO missing FROM quorum.transaction_token AS t WHERE t.token = ANY (old);
		DELETE FROM quorum.transaction_token AS t WHERE t.token = ANY (old);
	END IF;
	IF missing IS NOT NULL THEN
		INSERT INTO quorum.transaction_token AS t VALUES (0, missing, 0, false)
			ON CONFLICT ON CONSTRAINT transaction_token_pkey DO UPDATE SET log_index = greatest(t.log_index, excluded.log_index);
	END IF;
	RETURN cardinality(old);
END
$$;
COMMENT ON FUNCTION quorum.sweep_tokens(int, interval) IS 'internal: deletes the oldest tokens that are older than that, at most so many; returns how many';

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
COMMENT ON FUNCTION quorum.sweep_services(int) IS 'internal: deletes messages that ended long ago, locks that ran out, and old tokens, at most so many of each; returns how many';

REVOKE ALL ON quorum.lease, quorum.lease_keeper, quorum.message, quorum.setting, quorum.name_rule, quorum.transaction_token, quorum.locks, quorum.messages, quorum.settings FROM PUBLIC;
REVOKE ALL ON FUNCTION quorum.use_name(text, text), quorum.use_services(), quorum.may_use_name(text), quorum.place(), quorum.place_age(bigint),
	quorum.try_lock(text, interval, jsonb), quorum.lock(text, interval, jsonb, interval), quorum.renew(text, bigint, interval),
	quorum.require_lock(text, bigint), quorum.unlock(text, bigint),
	quorum.send(text, jsonb, text, int, interval, int), quorum.receive(text, int, interval), quorum.extend(text, text, bigint, interval),
	quorum.done(text, text, bigint), quorum.set(text, jsonb, bigint), quorum.get(text),
	quorum.reserve_names(text, name), quorum.release_names(text, name), quorum.keep_sessions(int, bigint, bool), quorum.sweep_tokens(int, interval), quorum.sweep_services(int) FROM PUBLIC;
GRANT SELECT ON quorum.locks, quorum.messages, quorum.settings TO quorum_client;
GRANT EXECUTE ON FUNCTION quorum.may_use_name(text), quorum.place_age(bigint),
	quorum.try_lock(text, interval, jsonb), quorum.lock(text, interval, jsonb, interval), quorum.renew(text, bigint, interval),
	quorum.require_lock(text, bigint), quorum.unlock(text, bigint),
	quorum.send(text, jsonb, text, int, interval, int), quorum.receive(text, int, interval), quorum.extend(text, text, bigint, interval),
	quorum.done(text, text, bigint), quorum.set(text, jsonb, bigint), quorum.get(text) TO quorum_client;
GRANT SELECT ON quorum.name_rule TO quorum_admin;
GRANT EXECUTE ON FUNCTION quorum.reserve_names(text, name), quorum.release_names(text, name) TO quorum_admin;

/* ---- quorum.token_memory ---- */

COMMENT ON VIEW quorum.token_memory IS 'what is known of transaction tokens (quorum.token), one row';
COMMENT ON COLUMN quorum.token_memory.capacity IS 'so many tokens, and fences of quorum.outcome(), are remembered by certification: the newest. The others are rows of a table';
COMMENT ON COLUMN quorum.token_memory.remembered IS 'how many of those there are';
COMMENT ON COLUMN quorum.token_memory.oldest_age IS 'for how long this node has known the oldest one that has a row; NULL: there is none';
COMMENT ON COLUMN quorum.token_memory.has_room IS 'true: there is always room for another one';
COMMENT ON COLUMN quorum.token_memory.forgotten_early IS '0: none is forgotten before its time';

/* ---- schemas ---- */

CREATE TABLE quorum.replicated_schema
(
	schema_name	 name PRIMARY KEY
);
COMMENT ON TABLE quorum.replicated_schema IS 'internal: the schemas that are replicated as a whole, as the log made them; never write to it';
COMMENT ON COLUMN quorum.replicated_schema.schema_name IS 'name of the schema; empty: the whole database';

CREATE FUNCTION quorum.replicate_schema(schema_name name) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_replicate_schema' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.replicate_schema(name)
	IS 'all that is in the schema, and all that will be: tables with their rows, types, functions, views, sequences, rights; statements that change it take effect on all nodes';

CREATE FUNCTION quorum.unreplicate_schema(schema_name name) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_unreplicate_schema' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.unreplicate_schema(name)
	IS 'the schema goes on on this node alone; the copies of its tables on the other nodes take no writes';

CREATE FUNCTION quorum.replicate_database() RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_replicate_database' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.replicate_database()
	IS 'all schemas of this database that there are and will be, with roles, extensions and settings; statements that change them take effect on all nodes';

CREATE FUNCTION quorum.unreplicate_database() RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_unreplicate_database' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.unreplicate_database()
	IS 'the database goes on on this node alone; the copies of its tables on the other nodes take no writes';

CREATE FUNCTION quorum.hold_schemas() RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_hold_schemas' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.hold_schemas() IS 'internal: nobody changes a replicated schema until this session has called quorum.schema_scripts()';

CREATE FUNCTION quorum.schema_scripts(OUT schema_name name, OUT script text) RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_schema_scripts' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.schema_scripts() IS 'internal: the statements that make the replicated schemas, for a node that copies the tables';

CREATE FUNCTION quorum.hold_tables(node_id integer, applied_index bigint, tables text[], lock_timeout integer) RETURNS bigint
	AS 'MODULE_PATHNAME', 'quorum_hold_tables' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.hold_tables(integer, bigint, text[], integer) IS 'internal: locks tables here for a transaction of another node that changes their definition';

REVOKE ALL ON quorum.replicated_schema FROM PUBLIC;
REVOKE ALL ON FUNCTION quorum.replicate_schema(name), quorum.unreplicate_schema(name), quorum.replicate_database(), quorum.unreplicate_database(), quorum.hold_schemas(), quorum.schema_scripts(), quorum.hold_tables(integer, bigint, text[], integer) FROM PUBLIC;
GRANT SELECT ON quorum.replicated_schema TO quorum_admin;
GRANT EXECUTE ON FUNCTION quorum.hold_schemas(), quorum.schema_scripts(), quorum.hold_tables(integer, bigint, text[], integer) TO quorum_peer;
GRANT EXECUTE ON FUNCTION quorum.replicate_schema(name), quorum.unreplicate_schema(name), quorum.replicate_database(), quorum.unreplicate_database() TO quorum_admin;

/* ---- quorum.skip_entry() ---- */

CREATE FUNCTION quorum.skip_entry(log_index bigint, accept_data_loss bool DEFAULT false,
								  OUT table_id bigint, OUT table_name text, OUT inserted_rows bigint, OUT updated_rows bigint, OUT deleted_rows bigint)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_skip_entry' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION quorum.skip_entry(bigint, bool)
	IS 'on a node that stands still at an entry of the log which cannot be applied: has a majority agree that it takes no effect, and says what is lost';
REVOKE ALL ON FUNCTION quorum.skip_entry(bigint, bool) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.skip_entry(bigint, bool) TO quorum_admin;

/* ---- quorum.stats ---- */

COMMENT ON COLUMN quorum.stats.read_rounds IS 'rounds to a majority that were made for them; all that wait at the same time share one, and the leader makes none while it has a lease';

/* ---- quorum.status ---- */

CREATE FUNCTION quorum.node_status_1_1(OUT node_name text, OUT role text, OUT leader_name text, OUT ballot text, OUT has_quorum bool,
									   OUT voters int, OUT voters_reachable int, OUT quorum_size int,
									   OUT chosen_index bigint, OUT applied_index bigint, OUT last_error text,
									   OUT log_format int, OUT writes text, OUT no_quorum_since timestamptz, OUT worker_seen_at timestamptz)
	AS 'MODULE_PATHNAME', 'quorum_node_status_1_1' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.node_status_1_1() IS 'internal: beneath the view quorum.status';

CREATE OR REPLACE VIEW quorum.status AS
	SELECT node_name, role, leader_name, ballot, has_quorum, voters, voters_reachable, quorum_size,
		   chosen_index, applied_index, last_error, log_format, writes, no_quorum_since, worker_seen_at
	FROM quorum.node_status_1_1();
COMMENT ON COLUMN quorum.status.no_quorum_since IS 'since when this node has no quorum; NULL: it has one';
COMMENT ON COLUMN quorum.status.worker_seen_at IS 'when its consensus worker was last seen alive; more than a second ago: its disk is slow, or it hangs';
COMMENT ON COLUMN quorum.status.writes IS 'which nodes take writes of replicated tables: leader, or any; see quorum.set_writes()';
COMMENT ON COLUMN quorum.status.log_format IS 'format of the cluster''s log: it is raised by itself once all members understand a newer one, and older builds can''t be members then';

/* ---- progress ---- */

CREATE FUNCTION quorum.node_progress(OUT pid int, OUT command text, OUT phase text, OUT table_name text, OUT done bigint, OUT total bigint, OUT unit text,
									 OUT per_second float8, OUT time_left interval, OUT started_at timestamptz)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_node_progress' LANGUAGE C VOLATILE ROWS 1;
COMMENT ON FUNCTION quorum.node_progress() IS 'internal: beneath the view quorum.progress';

CREATE VIEW quorum.progress AS
	SELECT pid, command, phase, table_name, done, total, unit, per_second, time_left, started_at
	FROM quorum.node_progress();
COMMENT ON VIEW quorum.progress IS 'long work that is under way on this node';
COMMENT ON COLUMN quorum.progress.pid IS 'the process that does it';
COMMENT ON COLUMN quorum.progress.command IS 'join_cluster, replicate, repair, or copy of the tables (see also quorum.snapshot_progress)';
COMMENT ON COLUMN quorum.progress.phase IS 'what it is at';
COMMENT ON COLUMN quorum.progress.table_name IS 'the table that it is at; NULL: none';
COMMENT ON COLUMN quorum.progress.done IS 'so much of it is done';
COMMENT ON COLUMN quorum.progress.total IS 'of about so much; NULL: not known';
COMMENT ON COLUMN quorum.progress.unit IS 'entries, rows, parts or bytes';
COMMENT ON COLUMN quorum.progress.per_second IS 'so much of it was done in each second so far';
COMMENT ON COLUMN quorum.progress.time_left IS 'what is left at that rate; NULL: not known';
COMMENT ON COLUMN quorum.progress.started_at IS 'when it began';

REVOKE ALL ON FUNCTION quorum.node_progress() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.node_progress() TO pg_monitor, quorum_admin;
GRANT SELECT ON quorum.progress TO pg_monitor, quorum_admin;

/* ---- statistics ---- */

CREATE FUNCTION quorum.node_counters_1_1(OUT transactions_committed bigint, OUT transactions_rejected bigint,
										 OUT transactions_refused bigint, OUT transactions_abandoned bigint,
										 OUT average_commit_wait interval, OUT bytes_proposed bigint,
										 OUT entries_applied bigint, OUT rows_applied bigint, OUT apply_transactions bigint,
										 OUT blockers_aborted bigint, OUT linearizable_reads bigint, OUT read_rounds bigint,
										 OUT elections_started bigint, OUT ballots_won bigint,
										 OUT journal_bytes bigint, OUT journal_syncs bigint,
										 OUT frames_sent bigint, OUT frames_received bigint,
										 OUT first_held_index bigint, OUT log_state_index bigint,
										 OUT queue_wait_time float8, OUT quorum_wait_time float8, OUT turn_wait_time float8, OUT journal_sync_time float8,
										 OUT stats_reset timestamptz)
	AS 'MODULE_PATHNAME', 'quorum_node_counters_1_1' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.node_counters_1_1() IS 'internal: beneath the view quorum.stats';

CREATE OR REPLACE VIEW quorum.stats AS
	SELECT transactions_committed, transactions_rejected, transactions_refused, transactions_abandoned, average_commit_wait,
		   bytes_proposed, entries_applied, rows_applied, apply_transactions, blockers_aborted,
		   linearizable_reads, read_rounds, elections_started, ballots_won, journal_bytes, journal_syncs, frames_sent, frames_received,
		   first_held_index, log_state_index, queue_wait_time, quorum_wait_time, turn_wait_time, journal_sync_time, stats_reset
	FROM quorum.node_counters_1_1();
COMMENT ON VIEW quorum.stats IS 'counters of this node since stats_reset, one row; times are sums in milliseconds';
COMMENT ON COLUMN quorum.stats.queue_wait_time IS 'time that the committed transactions have waited for a place in the queue (quorum.max_pending_transactions)';
COMMENT ON COLUMN quorum.stats.quorum_wait_time IS 'time that they have waited for the quorum''s agreement';
COMMENT ON COLUMN quorum.stats.turn_wait_time IS 'time that they have waited, once agreed on, for entries before them';
COMMENT ON COLUMN quorum.stats.journal_sync_time IS 'time that making the journal durable has taken, journal_syncs times';
COMMENT ON COLUMN quorum.stats.stats_reset IS 'when quorum.reset_stats() was called, or the server was started';

CREATE FUNCTION quorum.node_peers(OUT node_name text, OUT round_trips bigint, OUT round_trip_time float8, OUT journal_syncs bigint, OUT journal_sync_time float8,
								  OUT stats_reset timestamptz)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_node_peers' LANGUAGE C VOLATILE ROWS 4;
COMMENT ON FUNCTION quorum.node_peers() IS 'internal: beneath the view quorum.peers';

CREATE VIEW quorum.peers AS
	SELECT node_name, round_trips, round_trip_time, journal_syncs, journal_sync_time, stats_reset
	FROM quorum.node_peers();
COMMENT ON VIEW quorum.peers IS 'what a COMMIT on this node waits for on each other one: the way there and back, and the disk; times are sums in milliseconds';
COMMENT ON COLUMN quorum.peers.node_name IS 'name of the other node';
COMMENT ON COLUMN quorum.peers.round_trips IS 'messages to it that were answered at once, without its disk';
COMMENT ON COLUMN quorum.peers.round_trip_time IS 'time that these answers took';
COMMENT ON COLUMN quorum.peers.journal_syncs IS 'how often its journal was made durable';
COMMENT ON COLUMN quorum.peers.journal_sync_time IS 'time that this took';
COMMENT ON COLUMN quorum.peers.stats_reset IS 'when quorum.reset_stats() was called here, or the server was started';

CREATE FUNCTION quorum.reset_stats() RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_reset_stats' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.reset_stats() IS 'quorum.stats and quorum.peers of this node count from now on';

REVOKE ALL ON FUNCTION quorum.reset_stats() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.reset_stats() TO quorum_admin;
GRANT SELECT ON quorum.peers TO PUBLIC;

/*
 * Who watches servers may look at all of it, and change nothing.  A GRANT on an object of 1.0 would also note as the extension's own what users have granted on it since, and
 * pg_dump would leave that out.  So what was noted before stays, and gets this one.
 */
DO $$
DECLARE
	object record;
	noted aclitem[];
BEGIN
	FOR object IN
		SELECT 'pg_class'::regclass AS class, oid, relowner AS owner, 'SELECT' AS privilege, oid::regclass::text AS name
		FROM pg_class
		WHERE oid IN ('quorum.log'::regclass, 'quorum.conflicts'::regclass, 'quorum.checks'::regclass, 'quorum.position'::regclass,
					  'quorum.replicated_table'::regclass, 'quorum.table_check'::regclass, 'quorum.check_result'::regclass, 'quorum.table_health'::regclass)
		UNION ALL
		SELECT 'pg_proc'::regclass, oid, proowner, 'EXECUTE', 'FUNCTION ' || oid::regprocedure
		FROM pg_proc
		WHERE oid IN ('quorum.log_entries(bigint, bigint)'::regprocedure, 'quorum.last_conflicts()'::regprocedure)
	LOOP
		SELECT initprivs INTO noted FROM pg_init_privs WHERE classoid = object.class AND objoid = object.oid AND objsubid = 0;
		EXECUTE format('GRANT %s ON %s TO pg_monitor', object.privilege, object.name);
		UPDATE pg_init_privs SET initprivs = noted || makeaclitem('pg_monitor'::regrole, object.owner, object.privilege, false)
		WHERE classoid = object.class AND objoid = object.oid AND objsubid = 0;
		/* From PostgreSQL 17 on the server also notes whom that names, and such a role could never be dropped. */
		DELETE FROM pg_shdepend AS d
		WHERE dbid = (SELECT oid FROM pg_database WHERE datname = current_database()) AND classid = object.class AND objid = object.oid AND objsubid = 0 AND
			deptype = 'i' AND NOT EXISTS (SELECT FROM aclexplode(noted) AS a WHERE a.grantee = d.refobjid);
	END LOOP;
END
$$;
GRANT SELECT ON quorum.replicated_schema TO pg_monitor;

/* ---- tables on other nodes ---- */

/*
 * As in 1.0, and: generated columns may be virtual, which is the default from PostgreSQL 18 on.  A constraint that is not valid here must not count as valid
 * elsewhere, where the planner would trust it: CREATE TABLE takes each one for valid, so it is added afterwards, which evaluates nothing.  A sequence that gives this node its
 * share of the numbers (src/log/number_shares.h) is as it was before that.  An index that is not
 * valid is left out.  The text is the same whatever the settings of the session: dates would be read otherwise on another node.  An owner who is no superuser is not
 * taken to be one of the same name who is.
 *
 * Older builds run it as it is; newer ones take it apart (src/shared/table_definition.c).
 */
CREATE OR REPLACE FUNCTION quorum.table_definition(relation regclass) RETURNS text
	LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp
	SET datestyle = 'ISO, YMD' SET intervalstyle = 'postgres' SET timezone = 'UTC' SET extra_float_digits = 3 SET lc_monetary = 'C'
	SET bytea_output = 'hex' SET xmlbinary = 'base64' SET quote_all_identifiers = off SET standard_conforming_strings = on
	AS $$
	WITH this AS (
		SELECT c.oid, n.nspname, format('%I.%I', n.nspname, c.relname) AS name, c.relowner, c.relacl,
			   c.relrowsecurity, c.relforcerowsecurity, am.amname,
			   coalesce(' WITH (' || array_to_string(c.reloptions, ', ') || ')', '') AS options
		FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace JOIN pg_am am ON am.oid = c.relam
		WHERE c.oid = relation
	), owned_sequence AS (
		SELECT format('%I.%I', n.nspname, c.relname) AS name, c.relacl, s.seqtypid, a.attname, a.attnum, a.attidentity,
			   format('START WITH %s INCREMENT BY %s MINVALUE %s MAXVALUE %s CACHE %s %s',
					  CASE WHEN is_share
						   THEN greatest(s.seqmin, s.seqstart - ((s.seqstart % s.seqincrement - s.seqmax % s.seqincrement) % s.seqincrement + s.seqincrement) % s.seqincrement)
						   ELSE s.seqstart END,
					  CASE WHEN is_share THEN 1 ELSE s.seqincrement END, s.seqmin, CASE WHEN is_share THEN highest ELSE s.seqmax END,
					  s.seqcache, CASE WHEN s.seqcycle THEN 'CYCLE' ELSE 'NO CYCLE' END) AS options
		FROM pg_depend d
			 JOIN pg_sequence s ON s.seqrelid = d.objid
			 CROSS JOIN LATERAL (SELECT CASE s.seqtypid WHEN 'int2'::regtype THEN 32767 WHEN 'int4'::regtype THEN 2147483647
												ELSE 9223372036854775807 END AS highest) AS type
			 CROSS JOIN LATERAL (SELECT CASE WHEN s.seqincrement IN (2, 4, 8, 16) AND NOT s.seqcycle
											 THEN s.seqmax BETWEEN highest - s.seqincrement AND highest - 1 ELSE false END AS is_share) AS share
			 JOIN pg_class c ON c.oid = d.objid
			 JOIN pg_namespace n ON n.oid = c.relnamespace
			 JOIN pg_attribute a ON a.attrelid = d.refobjid AND a.attnum = d.refobjsubid
		WHERE d.classid = 'pg_class'::regclass AND d.refclassid = 'pg_class'::regclass
		  AND d.refobjid = relation AND d.deptype IN ('a', 'i')
	), unvalidated AS (
		SELECT conname, contype, conkey, pg_get_constraintdef(oid) AS definition
		FROM pg_constraint
		WHERE conrelid = relation AND contype IN ('c', 'n') AND NOT convalidated
	), column_line AS (
		SELECT a.attnum,
			   format('%I %s', a.attname, format_type(a.atttypid, a.atttypmod))
			   || CASE WHEN a.attcollation <> 0 AND a.attcollation <> t.typcollation
					   THEN (SELECT format(' COLLATE %I.%I', n.nspname, c.collname)
							 FROM pg_collation c JOIN pg_namespace n ON n.oid = c.collnamespace
							 WHERE c.oid = a.attcollation)
					   ELSE '' END
			   || CASE WHEN a.attgenerated <> ''
					   THEN format(' GENERATED ALWAYS AS (%s) %s', pg_get_expr(d.adbin, d.adrelid), CASE a.attgenerated WHEN 's' THEN 'STORED' ELSE 'VIRTUAL' END)
					   WHEN d.adbin IS NOT NULL THEN ' DEFAULT ' || pg_get_expr(d.adbin, d.adrelid)
					   WHEN a.attidentity <> ''
					   THEN format(' GENERATED %s AS IDENTITY (SEQUENCE NAME %s %s)',
								   CASE a.attidentity WHEN 'a' THEN 'ALWAYS' ELSE 'BY DEFAULT' END, s.name, s.options)
					   ELSE '' END
			   || CASE WHEN a.attnotnull AND u.conname IS NULL THEN ' NOT NULL' ELSE '' END AS line
		FROM pg_attribute a
			 JOIN pg_type t ON t.oid = a.atttypid
			 LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
			 LEFT JOIN owned_sequence s ON s.attnum = a.attnum AND a.attidentity <> ''
			 LEFT JOIN unvalidated u ON u.contype = 'n' AND u.conkey = ARRAY[a.attnum]
		WHERE a.attrelid = relation AND a.attnum > 0 AND NOT a.attisdropped
	), policy AS (
		SELECT p.*, (SELECT string_agg(CASE WHEN r.oid = 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(r.oid)) END, ', ')
					 FROM unnest(p.polroles) AS r(oid)) AS roles
		FROM pg_policy p
		WHERE p.polrelid = relation
	), given AS (
		SELECT 'TABLE ' || name AS object, '' AS columns, x.*
		FROM this, aclexplode(relacl) AS x
		UNION ALL
		SELECT 'SEQUENCE ' || name, '', x.*
		FROM owned_sequence, aclexplode(relacl) AS x
		UNION ALL
		SELECT 'TABLE ' || this.name, format(' (%I)', a.attname), x.*
		FROM this, pg_attribute a, aclexplode(a.attacl) AS x
		WHERE a.attrelid = relation AND a.attnum > 0 AND NOT a.attisdropped
	), check_line AS (
		SELECT conname, format('CONSTRAINT %I %s', conname, pg_get_constraintdef(oid)) AS line
		FROM pg_constraint
		WHERE conrelid = relation AND contype = 'c' AND convalidated
	), grant_line AS (
		SELECT CASE WHEN g.grantee <> 0 THEN pg_get_userbyid(g.grantee) END AS role,
			   format('GRANT %s%s ON %s TO %s%s', g.privilege_type, g.columns, g.object,
					  CASE WHEN g.grantee = 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(g.grantee)) END,
					  CASE WHEN g.is_grantable AND g.grantee <> 0 THEN ' WITH GRANT OPTION' ELSE '' END) AS line
		FROM given g, this
		WHERE g.grantee <> this.relowner
	), statement(part, place, line) AS (
		SELECT 0, 0, 'SET LOCAL search_path = pg_catalog, pg_temp'
		UNION ALL
		SELECT 1, 0, format('CREATE SCHEMA IF NOT EXISTS %I', nspname) FROM this WHERE nspname <> 'public'
		UNION ALL
		SELECT 2, attnum, format('CREATE SEQUENCE %s AS %s %s', name, format_type(seqtypid, NULL), options)
		FROM owned_sequence
		WHERE attidentity = ''
		UNION ALL
		SELECT 3, 0, format(E'CREATE TABLE %s (\n\t%s\n) USING %I%s', this.name,
							(SELECT string_agg(line, E',\n\t' ORDER BY place, attnum, conname COLLATE "C")
							 FROM (SELECT 1 AS place, attnum, NULL::name AS conname, line FROM column_line
								   UNION ALL
								   SELECT 2, 0, conname, line FROM check_line) AS lines), this.amname, this.options)
		FROM this
		UNION ALL
		SELECT 4, attnum, format('ALTER SEQUENCE %s OWNED BY %s.%I', owned_sequence.name, this.name, attname)
		FROM owned_sequence, this
		WHERE attidentity = ''
		UNION ALL
		SELECT 5, 0, format('DO %L', format(E'BEGIN\nIF EXISTS (SELECT FROM pg_catalog.pg_roles WHERE rolname = %L%s) THEN ALTER TABLE %s OWNER TO %I; END IF;\nEND',
											pg_get_userbyid(relowner),
											CASE WHEN (SELECT rolsuper FROM pg_roles WHERE oid = relowner) THEN '' ELSE ' AND NOT rolsuper' END, name, pg_get_userbyid(relowner)))
		FROM this
		UNION ALL
		SELECT CASE contype WHEN 'p' THEN 6 WHEN 'u' THEN 7 ELSE 9 END, 0,
			   format('ALTER TABLE ONLY %s ADD CONSTRAINT %I %s', this.name, conname, pg_get_constraintdef(c.oid))
		FROM pg_constraint c, this
		WHERE c.conrelid = relation AND c.contype IN ('p', 'u', 'f')
		UNION ALL
		SELECT 9, 0, format('ALTER TABLE ONLY %s ADD CONSTRAINT %I %s', this.name, conname, definition)
		FROM unvalidated, this
		UNION ALL
		SELECT 8, 0, pg_get_indexdef(i.indexrelid)
		FROM pg_index i
		WHERE i.indrelid = relation AND i.indisvalid
		  AND NOT EXISTS (SELECT FROM pg_constraint c WHERE c.conindid = i.indexrelid AND c.contype IN ('p', 'u'))
		UNION ALL
		SELECT 10, 0, pg_get_triggerdef(t.oid)
			   || CASE WHEN t.tgenabled = 'D' THEN format(E';\nALTER TABLE %s DISABLE TRIGGER %I', this.name, t.tgname) ELSE '' END
		FROM pg_trigger t, this
		WHERE t.tgrelid = relation AND NOT t.tgisinternal AND t.tgname NOT IN ('!quorum_capture', '!quorum_truncate')
		UNION ALL
		SELECT 11, 0, format('ALTER TABLE %s ENABLE ROW LEVEL SECURITY', name) FROM this WHERE relrowsecurity
		UNION ALL
		SELECT 11, 0, format('ALTER TABLE %s FORCE ROW LEVEL SECURITY', name) FROM this WHERE relforcerowsecurity
		UNION ALL
		SELECT 12, 0, format('CREATE POLICY %I ON %s AS %s FOR %s TO %s%s%s', p.polname, this.name,
							 CASE WHEN p.polpermissive THEN 'PERMISSIVE' ELSE 'RESTRICTIVE' END,
							 CASE p.polcmd WHEN 'r' THEN 'SELECT' WHEN 'a' THEN 'INSERT' WHEN 'w' THEN 'UPDATE' WHEN 'd' THEN 'DELETE' ELSE 'ALL' END,
							 p.roles,
							 coalesce(' USING (' || pg_get_expr(p.polqual, p.polrelid) || ')', ''),
							 coalesce(' WITH CHECK (' || pg_get_expr(p.polwithcheck, p.polrelid) || ')', ''))
		FROM policy p, this
		UNION ALL
		SELECT 13, 0, format('COMMENT ON TABLE %s IS %L', name, obj_description(relation, 'pg_class'))
		FROM this
		WHERE obj_description(relation, 'pg_class') IS NOT NULL
		UNION ALL
		SELECT 13, a.attnum, format('COMMENT ON COLUMN %s.%I IS %L', this.name, a.attname, col_description(relation, a.attnum))
		FROM pg_attribute a, this
		WHERE a.attrelid = relation AND a.attnum > 0 AND NOT a.attisdropped AND col_description(relation, a.attnum) IS NOT NULL
		UNION ALL
		SELECT 14, 0, format('DO %L', E'BEGIN\n' || string_agg(
						CASE WHEN role IS NULL THEN line
							 ELSE format('IF EXISTS (SELECT FROM pg_catalog.pg_roles WHERE rolname = %L) THEN %s; END IF', role, line) END
						|| E';\n', '' ORDER BY line COLLATE "C") || 'END')
		FROM grant_line
		HAVING count(*) > 0
	)
	SELECT string_agg(line || ';', E'\n' ORDER BY part, place, line COLLATE "C") FROM statement
	$$;

/*
 * As in 1.0, and: a generated column is not the same if it is virtual.  Constraints that rows may violate are told.  What a failed CREATE INDEX CONCURRENTLY has left is
 * left out: it need not be unique.
 */
CREATE OR REPLACE FUNCTION quorum.table_shape(relation regclass) RETURNS text
	LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp
	SET datestyle = 'ISO, YMD' SET intervalstyle = 'postgres' SET timezone = 'UTC' SET extra_float_digits = 3 SET lc_monetary = 'C'
	SET bytea_output = 'hex' SET xmlbinary = 'base64' SET quote_all_identifiers = off SET standard_conforming_strings = on
	AS $$
	SELECT string_agg(line, E'\n' ORDER BY part, place, line COLLATE "C")
	FROM (SELECT 1 AS part, a.attnum AS place,
				 format('column %I %s', a.attname, format_type(a.atttypid, a.atttypmod))
				 || CASE WHEN a.attcollation <> 0 AND a.attcollation <> t.typcollation
						 THEN (SELECT format(' collate %I.%I', n.nspname, c.collname)
							   FROM pg_collation c JOIN pg_namespace n ON n.oid = c.collnamespace
							   WHERE c.oid = a.attcollation)
						 ELSE '' END
				 || CASE WHEN a.attnotnull THEN ' not null' ELSE '' END
				 || CASE a.attgenerated WHEN '' THEN '' WHEN 's' THEN ' generated' ELSE ' generated virtual' END AS line
		  FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid
		  WHERE a.attrelid = relation AND a.attnum > 0 AND NOT a.attisdropped
		  UNION ALL
		  SELECT 2, 0, pg_get_constraintdef(oid)
		  FROM pg_constraint
		  WHERE conrelid = relation AND contype IN ('p', 'u')
		  UNION ALL
		  SELECT 4, 0, 'CONSTRAINT ' || pg_get_constraintdef(oid)
		  FROM pg_constraint
		  WHERE conrelid = relation AND contype IN ('c', 'n') AND NOT convalidated
		  UNION ALL
		  SELECT 3, 0, 'UNIQUE INDEX ' || regexp_replace(pg_get_indexdef(i.indexrelid), '^.*? USING ', 'USING ')
		  FROM pg_index i
		  WHERE i.indrelid = relation AND i.indisunique AND i.indisvalid
			AND NOT EXISTS (SELECT FROM pg_constraint c WHERE c.conindid = i.indexrelid AND c.contype IN ('p', 'u'))
		 ) AS lines
	$$;
