/*
 * queues.sql
 *	  Message queues.  A consumer holds a message under a lease with a fencing token.
 */

CREATE TABLE quorum.message
(
	queue        text COLLATE "C" NOT NULL,
	id           text COLLATE "C" NOT NULL,
	state        text COLLATE "C" NOT NULL,
	priority     int NOT NULL,
	sent         bigint NOT NULL,
	not_before   timestamptz,
	token        bigint,
	renewed      bigint,
	ttl_ms       bigint,
	attempt      int NOT NULL,
	max_attempts int NOT NULL,
	body         jsonb,
	PRIMARY KEY (queue, id)
);
CREATE INDEX message_ready ON quorum.message (queue, priority DESC, sent) INCLUDE (not_before)
	WHERE state = 'ready';
CREATE INDEX message_taken ON quorum.message (queue) WHERE state = 'taken';
CREATE INDEX message_done ON quorum.message (renewed) WHERE state = 'done';
CREATE INDEX message_dead ON quorum.message (renewed) WHERE state = 'dead';
REVOKE ALL ON quorum.message FROM PUBLIC;
COMMENT ON TABLE quorum.message IS 'internal: queues; see the view quorum.messages';
COMMENT ON COLUMN quorum.message.queue IS 'name of the queue';
COMMENT ON COLUMN quorum.message.id IS 'the sender''s name for it, once in the queue';
COMMENT ON COLUMN quorum.message.state IS 'ready, taken, done or dead';
COMMENT ON COLUMN quorum.message.priority IS 'the higher, the sooner';
COMMENT ON COLUMN quorum.message.sent IS 'place in the log behind which it was sent';
COMMENT ON COLUMN quorum.message.not_before IS
	'it is not handed out earlier, by the servers'' clocks';
COMMENT ON COLUMN quorum.message.token IS 'of its last consumer';
COMMENT ON COLUMN quorum.message.renewed IS
	'place in the log after which it was taken, extended or ended';
COMMENT ON COLUMN quorum.message.ttl_ms IS 'how long its consumer has, from then on';
COMMENT ON COLUMN quorum.message.attempt IS 'how often it was taken';
COMMENT ON COLUMN quorum.message.max_attempts IS 'then it is dead';
COMMENT ON COLUMN quorum.message.body IS 'its content; NULL once it is done';

CREATE VIEW quorum.messages WITH (security_barrier) AS
	SELECT queue, id, state, priority, attempt, max_attempts, not_before, body
	FROM quorum.message
	WHERE quorum.may_use_name(queue);
REVOKE ALL ON quorum.messages FROM PUBLIC;
GRANT SELECT ON quorum.messages TO quorum_client;
COMMENT ON VIEW quorum.messages IS
	'the messages in all queues that the reader may use; finished ones are kept for a day, and '
	'dead ones for 30 days';
COMMENT ON COLUMN quorum.messages.queue IS 'name of the queue';
COMMENT ON COLUMN quorum.messages.id IS
	'the sender''s identifier for the message, unique within the queue';
COMMENT ON COLUMN quorum.messages.state IS
	'ready, taken (by a consumer that has not finished), done, or dead (not finished after '
	'max_attempts deliveries)';
COMMENT ON COLUMN quorum.messages.priority IS 'messages with a higher priority are delivered first';
COMMENT ON COLUMN quorum.messages.attempt IS 'how often the message has been delivered';
COMMENT ON COLUMN quorum.messages.max_attempts IS
	'number of deliveries after which an unfinished message is dead';
COMMENT ON COLUMN quorum.messages.not_before IS
	'the earliest time at which the message is delivered';
COMMENT ON COLUMN quorum.messages.body IS 'content of the message; NULL once it is done';

/* The producer's side.  It takes effect with the caller's transaction. */
CREATE FUNCTION quorum.send(
	queue text, body jsonb, id text DEFAULT NULL, priority int DEFAULT 0,
	delay interval DEFAULT NULL, max_attempts int DEFAULT 10)
	RETURNS text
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
REVOKE ALL ON FUNCTION quorum.send(text, jsonb, text, int, interval, int) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.send(text, jsonb, text, int, interval, int) TO quorum_client;
COMMENT ON FUNCTION quorum.send(text, jsonb, text, int, interval, int) IS
	'enqueues a message at commit, once for each id, and returns the id; a dead message with that '
	'id becomes ready again';

/* These two commit a log entry of their own, whether or not the caller's transaction commits. */
CREATE FUNCTION quorum.receive(
	queue text, max int DEFAULT 1, ttl interval DEFAULT '30 s', OUT id text, OUT token bigint,
	OUT attempt int, OUT body jsonb)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_receive' LANGUAGE C VOLATILE ROWS 1;
REVOKE ALL ON FUNCTION quorum.receive(text, int, interval) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.receive(text, int, interval) TO quorum_client;
COMMENT ON FUNCTION quorum.receive(text, int, interval) IS
	'receives ready messages from a queue; the caller loses them unless it calls done() or '
	'extend() within ttl';

CREATE FUNCTION quorum.extend(queue text, id text, token bigint, ttl interval DEFAULT '30 s')
	RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_extend' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.extend(text, text, bigint, interval) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.extend(text, text, bigint, interval) TO quorum_client;
COMMENT ON FUNCTION quorum.extend(text, text, bigint, interval) IS
	'extends the time for processing a message; 0 returns it to the queue; raises Q0001 if the '
	'caller has lost it';

/* The acknowledgment commits together with the consumer's own work. */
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
REVOKE ALL ON FUNCTION quorum.done(text, text, bigint) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.done(text, text, bigint) TO quorum_client;
COMMENT ON FUNCTION quorum.done(text, text, bigint) IS
	'acknowledges a message when the transaction commits; raises Q0001 if the caller has lost it';
