/*
 * status.sql
 *	  The health of this node and of the other members, and the progress of long operations.
 *
 * The views read shared memory and never wait for the cluster, so they work without a quorum.
 */

/* ---- this node ---- */

/* The first columns alone, for the health endpoint of quorumctl. */
CREATE FUNCTION quorum.node_status(
	OUT node_name text, OUT role text, OUT leader_name text, OUT ballot text, OUT has_quorum bool,
	OUT voters int, OUT voters_reachable int, OUT quorum_size int, OUT chosen_index bigint,
	OUT applied_index bigint, OUT last_error text)
	AS 'MODULE_PATHNAME', 'quorum_node_status' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.node_status() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.node_status() TO PUBLIC;
COMMENT ON FUNCTION quorum.node_status() IS 'internal: beneath the view quorum.status';

CREATE FUNCTION quorum.node_status_1_5(
	OUT node_name text, OUT role text, OUT leader_name text, OUT ballot text, OUT has_quorum bool,
	OUT voters int, OUT voters_reachable int, OUT quorum_size int, OUT chosen_index bigint,
	OUT applied_index bigint, OUT last_error text, OUT log_format int, OUT writes text,
	OUT no_quorum_since timestamptz, OUT worker_seen_at timestamptz, OUT resync_status text,
	OUT failover_problem text, OUT xid_lag bigint, OUT throttled_by text, OUT write_limit bigint,
	OUT failures_tolerated int)
	AS 'MODULE_PATHNAME', 'quorum_node_status_1_5' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.node_status_1_5() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.node_status_1_5() TO PUBLIC;
COMMENT ON FUNCTION quorum.node_status_1_5() IS 'internal: beneath the view quorum.status';

CREATE VIEW quorum.status AS
	SELECT node_name, role, leader_name, ballot, has_quorum, voters, voters_reachable, quorum_size,
		   chosen_index, applied_index, last_error, log_format, writes, no_quorum_since,
		   worker_seen_at, resync_status, failover_problem, xid_lag, throttled_by, write_limit,
		   failures_tolerated
	FROM quorum.node_status_1_5();
REVOKE ALL ON quorum.status FROM PUBLIC;
GRANT SELECT ON quorum.status TO PUBLIC;
COMMENT ON VIEW quorum.status IS 'the state of this node, in one row; reading it never waits';
COMMENT ON COLUMN quorum.status.node_name IS 'name of this node; NULL while it is in no cluster';
COMMENT ON COLUMN quorum.status.role IS
	'leader, follower, candidate, learner, stopped, or removed (no longer a member)';
COMMENT ON COLUMN quorum.status.leader_name IS 'the leader as far as this node knows';
COMMENT ON COLUMN quorum.status.ballot IS
	'the highest Paxos ballot that this node has promised, as its round and the number of its '
	'proposer';
COMMENT ON COLUMN quorum.status.has_quorum IS
	'whether this node is, or is in contact with, a leader that a majority answers';
COMMENT ON COLUMN quorum.status.voters IS 'number of voting members';
COMMENT ON COLUMN quorum.status.voters_reachable IS
	'number of voters that this node can reach, including itself';
COMMENT ON COLUMN quorum.status.quorum_size IS 'number of voters that form a majority';
COMMENT ON COLUMN quorum.status.chosen_index IS 'last log index that this node knows to be chosen';
COMMENT ON COLUMN quorum.status.applied_index IS 'last log index that this node has applied';
COMMENT ON COLUMN quorum.status.last_error IS
	'why this node has stopped or is impaired; NULL if it is healthy';
COMMENT ON COLUMN quorum.status.log_format IS
	'the cluster''s log format; it is raised automatically once all members support a newer one, '
	'after which older releases cannot be members';
COMMENT ON COLUMN quorum.status.writes IS
	'the write mode: leader (single-primary) or any (multi-primary); see quorum.set_writes()';
COMMENT ON COLUMN quorum.status.no_quorum_since IS
	'when this node lost its quorum; NULL if it has one';
COMMENT ON COLUMN quorum.status.worker_seen_at IS
	'when the consensus worker was last active; more than a second ago means that it hangs or its '
	'disk is slow';
COMMENT ON COLUMN quorum.status.resync_status IS
	'while apply fails: when this node will resynchronize by itself, or why it will not';
COMMENT ON COLUMN quorum.status.failover_problem IS
	'on the leader: why no replica can take over; NULL if one can';
COMMENT ON COLUMN quorum.status.xid_lag IS
	'how many transaction IDs this node has yet to skip to catch up with the cluster';
COMMENT ON COLUMN quorum.status.throttled_by IS
	'while flow control delays commits on this node: the fastest replica, which sets the limit';
COMMENT ON COLUMN quorum.status.write_limit IS
	'the limit that flow control sets, in bytes of log per second';
COMMENT ON COLUMN quorum.status.failures_tolerated IS
	'how many more voters may fail, whichever they are, before commits stop; 0 without a quorum';

CREATE FUNCTION quorum.is_ready() RETURNS bool
	AS 'MODULE_PATHNAME', 'quorum_is_ready' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION quorum.is_ready() IS
	'whether this node is a member that has a quorum and is applying the log; never waits';

/* ---- all members ---- */

CREATE FUNCTION quorum.node_problems(
	OUT node_name text, OUT problem text, OUT cannot_serve bool, OUT description text,
	OUT detail text, OUT remedy text)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_node_problems' LANGUAGE C VOLATILE ROWS 1;
COMMENT ON FUNCTION quorum.node_problems() IS 'internal: beneath the view quorum.problems';

CREATE FUNCTION quorum.node_members_1_5(
	OUT node_id int, OUT node_name text, OUT conninfo text, OUT is_voter bool, OUT is_leader bool,
	OUT reachable bool, OUT accepted_index bigint, OUT applied_index bigint, OUT lag_entries bigint,
	OUT last_contact timestamptz, OUT round_trip interval, OUT as_voter bool, OUT link_state text,
	OUT link_kind text, OUT link_error text, OUT link_since timestamptz, OUT newest_log_format int,
	OUT role text, OUT trouble text, OUT last_error text, OUT stopped_at_index bigint,
	OUT blocked_by int, OUT lag_time interval, OUT journal_sync_time interval,
	OUT leader_priority int, OUT version text, OUT server_version text, OUT reported_at timestamptz,
	OUT apply_backlog interval, OUT joining bool, OUT join_progress text, OUT cluster_slots bool,
	OUT holds_lease bool)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_node_members_1_5' LANGUAGE C VOLATILE ROWS 5;
REVOKE ALL ON FUNCTION quorum.node_members_1_5() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.node_members_1_5() TO PUBLIC;
COMMENT ON FUNCTION quorum.node_members_1_5() IS 'internal: beneath the view quorum.nodes';

CREATE VIEW quorum.nodes AS
	SELECT node_name, conninfo, is_voter, as_voter, is_leader, reachable, accepted_index,
		   applied_index, lag_entries, last_contact, round_trip, link_state, link_kind, link_error,
		   link_since, newest_log_format, role, trouble, last_error, stopped_at_index, blocked_by,
		   lag_time, journal_sync_time, leader_priority, version, server_version, reported_at,
		   apply_backlog, joining, join_progress, cluster_slots,
		   (SELECT pg_catalog.array_agg(p.problem) FROM quorum.node_problems() AS p
			WHERE p.node_name = m.node_name) AS problems, holds_lease
	FROM quorum.node_members_1_5() AS m;
REVOKE ALL ON quorum.nodes FROM PUBLIC;
GRANT SELECT ON quorum.nodes TO PUBLIC;
COMMENT ON VIEW quorum.nodes IS
	'the members of the cluster, according to their latest reports; unknown values are NULL';
COMMENT ON COLUMN quorum.nodes.node_name IS 'name of the member';
COMMENT ON COLUMN quorum.nodes.conninfo IS
	'the connection string with which the other nodes reach the member, without a password';
COMMENT ON COLUMN quorum.nodes.is_voter IS
	'whether the member votes; false for a learner, or while it catches up';
COMMENT ON COLUMN quorum.nodes.as_voter IS
	'whether the member will vote once it has caught up; false for a learner';
COMMENT ON COLUMN quorum.nodes.is_leader IS
	'whether the member is the leader, as far as this node knows';
COMMENT ON COLUMN quorum.nodes.reachable IS 'whether this node can send to the member now';
COMMENT ON COLUMN quorum.nodes.accepted_index IS
	'last log index up to which the member has reported all entries as durable';
COMMENT ON COLUMN quorum.nodes.applied_index IS
	'last log index that the member has reported as applied; for release 1.0, as chosen';
COMMENT ON COLUMN quorum.nodes.lag_entries IS
	'chosen entries that the member had not applied at its last report; for a silent member, '
	'counted up to now';
COMMENT ON COLUMN quorum.nodes.last_contact IS
	'when this node last received a message from the member';
COMMENT ON COLUMN quorum.nodes.round_trip IS 'the last measured round-trip time';
COMMENT ON COLUMN quorum.nodes.link_state IS
	'the worst state of the other members'' links to this one: connecting, up, down, or refused '
	'(the login was rejected)';
COMMENT ON COLUMN quorum.nodes.link_kind IS
	'whether that link uses a walsender, or an ordinary connection for which applications compete';
COMMENT ON COLUMN quorum.nodes.link_error IS 'which member''s link is not up, and why';
COMMENT ON COLUMN quorum.nodes.link_since IS 'when that link entered its state';
COMMENT ON COLUMN quorum.nodes.newest_log_format IS
	'the newest log format that the member supports; see log_format in quorum.status';
COMMENT ON COLUMN quorum.nodes.role IS
	'leader, follower, candidate, learner, witness, stopped or removed; NULL without a recent '
	'report';
COMMENT ON COLUMN quorum.nodes.trouble IS
	'stopped, not applying, refused, unreachable, link down, impaired, blocked, slow disk or '
	'lagging; NULL if there is none';
COMMENT ON COLUMN quorum.nodes.last_error IS 'last_error in the member''s quorum.status';
COMMENT ON COLUMN quorum.nodes.stopped_at_index IS
	'log index of the entry at which apply has stopped; NULL if it has not stopped';
COMMENT ON COLUMN quorum.nodes.blocked_by IS
	'ID of the process on the member whose lock blocks apply';
COMMENT ON COLUMN quorum.nodes.lag_time IS
	'replication lag: the age of the oldest chosen entry that the member has not applied, or 0';
COMMENT ON COLUMN quorum.nodes.journal_sync_time IS
	'recent duration of a sync of the member''s journal; NULL if nothing was written';
COMMENT ON COLUMN quorum.nodes.leader_priority IS 'the member''s quorum.leader_priority';
COMMENT ON COLUMN quorum.nodes.version IS
	'the member''s version of pg_quorum; NULL for 1.0, which does not report it';
COMMENT ON COLUMN quorum.nodes.server_version IS 'the member''s version of PostgreSQL';
COMMENT ON COLUMN quorum.nodes.reported_at IS 'time of the member''s last report';
COMMENT ON COLUMN quorum.nodes.apply_backlog IS
	'estimated time that the member needs to apply its backlog; NULL while it makes no progress';
COMMENT ON COLUMN quorum.nodes.joining IS
	'whether the member is still in its initial sync, or catching up after its join';
COMMENT ON COLUMN quorum.nodes.join_progress IS
	'what a joining node is doing, and how far it has got';
COMMENT ON COLUMN quorum.nodes.cluster_slots IS
	'the member''s quorum.cluster_slots, which should be the same on all data nodes';
COMMENT ON COLUMN quorum.nodes.problems IS
	'names of the member''s own findings in quorum.problems; NULL if it reports none';
COMMENT ON COLUMN quorum.nodes.holds_lease IS
	'whether the member holds a lease, under which its reads need no round trip; NULL without a '
	'recent report';

CREATE VIEW quorum.problems AS
	SELECT * FROM quorum.node_problems()
	UNION ALL
	SELECT node_name, 'node_trouble', trouble IN ('stopped', 'not applying', 'unreachable'),
		   'has trouble', concat_ws(': ', trouble, coalesce(last_error, link_error)),
		   CASE trouble
			WHEN 'unreachable' THEN 'Start that server, or repair the network.'
			WHEN 'link down' THEN 'Repair the network, or correct the address with quorum.alter_node().'
			WHEN 'refused' THEN 'Correct the password, the peer role or pg_hba.conf on that server.'
			WHEN 'blocked' THEN 'End the transaction of the process in quorum.nodes.blocked_by.'
			WHEN 'slow disk' THEN 'Check the disk of that node''s journal.'
			WHEN 'lagging' THEN 'Wait until that node has caught up, or reduce the load.'
			ELSE 'Remove the cause that the detail or that server''s log names.' END
	FROM quorum.node_members_1_5() WHERE trouble IS NOT NULL
	UNION ALL
	SELECT node_name, 'no_quorum', true, 'has no quorum',
		   CASE WHEN voters_reachable >= quorum_size THEN 'a majority is reachable, but has no leader'
			ELSE format('%s of %s voters are reachable, and %s are needed', voters_reachable, voters,
						quorum_size) END,
		   'Start the other voters, or repair the links to them; see quorum.health.'
	FROM quorum.node_status_1_5() WHERE node_name IS NOT NULL AND NOT has_quorum
	UNION ALL
	SELECT node_name, 'no_failure_tolerated', false, 'is in a cluster that survives no failure',
		   format('%s of %s voters are reachable, and %s are needed', voters_reachable, voters,
				  quorum_size),
		   CASE WHEN voters < 3 THEN 'Add nodes or promote learners until there are three voters.'
			ELSE 'Repair the voters and links that quorum.health shows with trouble.' END
	FROM quorum.node_status_1_5()
	WHERE has_quorum AND failures_tolerated = 0 AND (SELECT count(*) FROM quorum.node_members_1_5()) > 1;
GRANT SELECT ON quorum.problems TO PUBLIC;
COMMENT ON VIEW quorum.problems IS 'what is wrong with the cluster or a member, and the remedy';
COMMENT ON COLUMN quorum.problems.node_name IS
	'the member that has the problem; this node for a problem of the whole cluster';
COMMENT ON COLUMN quorum.problems.problem IS 'the stable name of the kind of problem';
COMMENT ON COLUMN quorum.problems.cannot_serve IS
	'whether the problem keeps the node from serving; a leader with such a problem switches over';
COMMENT ON COLUMN quorum.problems.description IS 'a short description of the problem';
COMMENT ON COLUMN quorum.problems.detail IS 'the settings, files or objects concerned';
COMMENT ON COLUMN quorum.problems.remedy IS 'what to do about the problem';

CREATE VIEW quorum.health AS
	SELECT n.node_name, n.role, n.is_voter,
		   CASE WHEN n.trouble IS NOT NULL THEN n.trouble
			WHEN n.joining THEN 'joining'
			WHEN n.role IS NULL THEN 'silent'
			WHEN NOT s.has_quorum AND (n.node_name = s.node_name OR NOT bool_or(n.role = 'leader') OVER ())
				THEN 'no quorum'
			WHEN p.names IS NOT NULL THEN 'has problems'
			ELSE 'ok' END AS state,
		   CASE WHEN n.role IS NOT NULL AND s.has_quorum THEN n.lag_time END AS lag_time,
		   coalesce(n.last_error, n.link_error, n.join_progress, p.names) AS detail
	FROM quorum.node_members_1_5() AS n, quorum.node_status_1_5() AS s,
		 LATERAL (SELECT string_agg(problem, ', ') FROM quorum.node_problems()
				  WHERE node_name = n.node_name) AS p (names)
	ORDER BY n.node_id;
REVOKE ALL ON quorum.health FROM PUBLIC;
GRANT SELECT ON quorum.health TO PUBLIC;
COMMENT ON VIEW quorum.health IS 'one short row for each member; quorum.nodes has all columns';
COMMENT ON COLUMN quorum.health.node_name IS 'name of the member';
COMMENT ON COLUMN quorum.health.role IS 'as in quorum.nodes';
COMMENT ON COLUMN quorum.health.is_voter IS 'whether the member counts toward the quorum';
COMMENT ON COLUMN quorum.health.state IS
	'ok, joining, silent, no quorum, has problems, or the trouble that quorum.nodes shows';
COMMENT ON COLUMN quorum.health.lag_time IS 'replication lag; NULL if it is not known';
COMMENT ON COLUMN quorum.health.detail IS 'the cause of the state; quorum.problems has the remedy';

/* The variant with fewer columns, which quorum.tables and quorum.checks use for the names. */
CREATE FUNCTION quorum.node_members(
	OUT node_id int, OUT node_name text, OUT conninfo text, OUT is_voter bool, OUT is_leader bool,
	OUT reachable bool, OUT accepted_index bigint, OUT applied_index bigint, OUT lag_entries bigint,
	OUT last_contact timestamptz, OUT round_trip interval, OUT as_voter bool)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_node_members' LANGUAGE C VOLATILE ROWS 5;
REVOKE ALL ON FUNCTION quorum.node_members() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.node_members() TO PUBLIC;
COMMENT ON FUNCTION quorum.node_members() IS
	'internal: beneath the views quorum.nodes and quorum.tables';

/* ---- long operations ---- */

CREATE FUNCTION quorum.node_progress(
	OUT pid int, OUT command text, OUT phase text, OUT table_name text, OUT done bigint,
	OUT total bigint, OUT unit text, OUT per_second float8, OUT time_left interval,
	OUT started_at timestamptz)
	RETURNS SETOF record
	AS 'MODULE_PATHNAME', 'quorum_node_progress' LANGUAGE C VOLATILE ROWS 1;
REVOKE ALL ON FUNCTION quorum.node_progress() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.node_progress() TO pg_monitor, quorum_admin;
COMMENT ON FUNCTION quorum.node_progress() IS 'internal: beneath the view quorum.progress';

CREATE VIEW quorum.progress AS
	SELECT pid, command, phase, table_name, done, total, unit, per_second, time_left, started_at,
		   (SELECT a.datname::text FROM pg_catalog.pg_stat_activity AS a WHERE a.pid = p.pid) AS database
	FROM quorum.node_progress() AS p;
GRANT SELECT ON quorum.progress TO pg_monitor, quorum_admin;
COMMENT ON VIEW quorum.progress IS 'long operations that are running on this node';
COMMENT ON COLUMN quorum.progress.pid IS 'ID of the process that runs the operation';
COMMENT ON COLUMN quorum.progress.command IS
	'join_cluster, replicate, repair, index build, or copy of the tables (see also '
	'quorum.snapshot_progress)';
COMMENT ON COLUMN quorum.progress.phase IS 'the current phase of the operation';
COMMENT ON COLUMN quorum.progress.table_name IS 'the table that is being processed, if any';
COMMENT ON COLUMN quorum.progress.done IS 'amount of work done so far, in the given unit';
COMMENT ON COLUMN quorum.progress.total IS
	'estimated total amount of work; NULL if it is not known';
COMMENT ON COLUMN quorum.progress.unit IS 'entries, rows, parts, blocks or bytes';
COMMENT ON COLUMN quorum.progress.per_second IS 'average amount of work done per second';
COMMENT ON COLUMN quorum.progress.time_left IS
	'estimated remaining time at that rate; NULL if it is not known';
COMMENT ON COLUMN quorum.progress.started_at IS 'when the operation began';
COMMENT ON COLUMN quorum.progress.database IS
	'the database to which the process is connected; table_name is NULL for a table of another '
	'database';
