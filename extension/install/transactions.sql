/*
 * transactions.sql
 *	  What a client can ask about its commits: read-your-writes, and idempotency keys.
 */

/* ---- read-your-writes on another node ---- */

CREATE FUNCTION quorum.last_commit_index() RETURNS bigint
	AS 'MODULE_PATHNAME', 'quorum_last_commit_index' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.last_commit_index() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.last_commit_index() TO PUBLIC;
COMMENT ON FUNCTION quorum.last_commit_index() IS
	'log index of this session''s last replicated commit; NULL if there is none';

CREATE FUNCTION quorum.wait_for(log_index bigint) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_wait_for' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.wait_for(bigint) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.wait_for(bigint) TO PUBLIC;
COMMENT ON FUNCTION quorum.wait_for(bigint) IS
	'returns once this node has applied the log up to that index; later statements see it, even '
	'with local reads';

/* ---- idempotency keys, which the names here call tokens ---- */

/* Resolves a commit whose outcome the client has not learned. */
CREATE FUNCTION quorum.outcome(
	token text, after_index bigint DEFAULT NULL, OUT outcome text, OUT log_index bigint)
	AS 'MODULE_PATHNAME', 'quorum_outcome' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.outcome(text, bigint) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.outcome(text, bigint) TO PUBLIC;
COMMENT ON FUNCTION quorum.outcome(text, bigint) IS
	'whether the transaction with this idempotency key is committed, rejected or unknown (the key '
	'may have expired); an undecided transaction is canceled';

/* Certification keeps only the newest keys in memory.  This replicated table has the older ones. */
CREATE TABLE quorum.transaction_token
(
	token        bigint PRIMARY KEY,
	log_index    bigint NOT NULL,
	owner        bigint NOT NULL,
	is_committed bool NOT NULL
);
CREATE INDEX transaction_token_log_index ON quorum.transaction_token (log_index);
REVOKE ALL ON quorum.transaction_token FROM PUBLIC;
COMMENT ON TABLE quorum.transaction_token IS
	'internal: what became of transactions with a quorum.token, for three days; see '
	'quorum.outcome()';
COMMENT ON COLUMN quorum.transaction_token.token IS
	'hash of the token; in the row of 0 stands up to where in the log tokens may be missing';
COMMENT ON COLUMN quorum.transaction_token.log_index IS
	'where in the log it was committed, or given up';
COMMENT ON COLUMN quorum.transaction_token.owner IS
	'hash of the name of the role that has logged in';
COMMENT ON COLUMN quorum.transaction_token.is_committed IS 'false: quorum.outcome() gave it up';

CREATE FUNCTION quorum.node_token_memory(
	OUT capacity bigint, OUT remembered bigint, OUT forgotten_up_to_index bigint,
	OUT oldest_age interval, OUT has_room bool, OUT forgotten_early bigint)
	AS 'MODULE_PATHNAME', 'quorum_node_token_memory' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.node_token_memory() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.node_token_memory() TO PUBLIC;
COMMENT ON FUNCTION quorum.node_token_memory() IS 'internal: beneath the view quorum.token_memory';

CREATE VIEW quorum.token_memory AS
	SELECT capacity, remembered, forgotten_up_to_index, oldest_age, has_room, forgotten_early
	FROM quorum.node_token_memory();
REVOKE ALL ON quorum.token_memory FROM PUBLIC;
GRANT SELECT ON quorum.token_memory TO PUBLIC;
COMMENT ON VIEW quorum.token_memory IS 'retention of idempotency keys (quorum.token), in one row';
COMMENT ON COLUMN quorum.token_memory.capacity IS
	'how many of the newest keys and cancellation entries are kept in memory; older ones are rows '
	'of a table';
COMMENT ON COLUMN quorum.token_memory.remembered IS
	'how many keys and cancellation entries are in memory now';
COMMENT ON COLUMN quorum.token_memory.forgotten_up_to_index IS
	'keys of transactions up to this log index may have expired; NULL if none has';
COMMENT ON COLUMN quorum.token_memory.oldest_age IS
	'how long this node has known the oldest key in the table; NULL if the table is empty';
COMMENT ON COLUMN quorum.token_memory.has_room IS 'always true; kept for compatibility';
COMMENT ON COLUMN quorum.token_memory.forgotten_early IS 'always 0; kept for compatibility';

/* Row 0 records up to which log index keys may have expired. */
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
REVOKE ALL ON FUNCTION quorum.sweep_tokens(int, interval) FROM PUBLIC;
COMMENT ON FUNCTION quorum.sweep_tokens(int, interval) IS
	'internal: deletes a limited number of the idempotency keys that have passed an age; returns '
	'how many';

/* ---- prepared transactions in doubt ---- */

CREATE TABLE quorum.early_commit
(
	number    bigint PRIMARY KEY,
	log_index bigint NOT NULL
);
REVOKE ALL ON quorum.early_commit FROM PUBLIC;
COMMENT ON TABLE quorum.early_commit IS
	'internal: prepared transactions that were committed before the position has reached their '
	'entries; never write to it';
COMMENT ON COLUMN quorum.early_commit.number IS 'the random number in its name and in its entry';
COMMENT ON COLUMN quorum.early_commit.log_index IS 'of its entry; 0 if that is not known';

CREATE FUNCTION quorum.commit_verdict(cluster_id bigint, origin bigint, number bigint, after_index bigint)
	RETURNS bigint
	AS 'MODULE_PATHNAME', 'quorum_commit_verdict' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.commit_verdict(bigint, bigint, bigint, bigint) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.commit_verdict(bigint, bigint, bigint, bigint) TO quorum_peer, quorum_admin;
COMMENT ON FUNCTION quorum.commit_verdict(bigint, bigint, bigint, bigint) IS
	'internal: the log index at which a prepared transaction took effect, 0 if it never will, or '
	'NULL if that is not known; an undecided transaction is canceled';

CREATE FUNCTION quorum.end_commit_in_doubt(name text, commit bool) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_end_commit_in_doubt' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.end_commit_in_doubt(text, bool) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.end_commit_in_doubt(text, bool) TO quorum_admin;
COMMENT ON FUNCTION quorum.end_commit_in_doubt(text, bool) IS
	'commits or rolls back a prepared transaction of this server whose outcome no member can tell';
