/*
 * membership.sql
 *	  Creating, joining and leaving a cluster, changes of its members, and switchover.
 *
 * Only the leader can change the membership.  A function that runs on another node connects to the
 * leader and calls the matching request_ function: as the user of "via" for a join, and otherwise as
 * the peer role.  quorum_peer gains nothing by that, since it may send consensus messages anyway.
 */

/* These four also set up the peer role, its password and the settings, and so are for superusers. */
CREATE FUNCTION quorum.init(node_name text, conninfo text, password text, writes text DEFAULT 'any')
	RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_init' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.init(text, text, text, text) FROM PUBLIC;
COMMENT ON FUNCTION quorum.init(text, text, text, text) IS
	'makes this server the first node of a new cluster, whose nodes log in with this password';

CREATE FUNCTION quorum.join(
	node_name text, conninfo text, via text, password text, as_voter bool DEFAULT true,
	overwrite bool DEFAULT false)
	RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_join' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.join(text, text, text, text, bool, bool) FROM PUBLIC;
COMMENT ON FUNCTION quorum.join(text, text, text, text, bool, bool) IS
	'joins this server to the cluster at via, whose nodes log in with this password; overwrite '
	'replaces its rows in replicated tables with the cluster''s';

CREATE FUNCTION quorum.replace_node(
	node_name text, conninfo text, via text, password text, as_voter bool DEFAULT true)
	RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_replace_node' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.replace_node(text, text, text, text, bool) FROM PUBLIC;
COMMENT ON FUNCTION quorum.replace_node(text, text, text, text, bool) IS
	'makes this promoted standby or restored backup the member of that name, in the place of its '
	'old server; can be repeated';

CREATE FUNCTION quorum.set_peer_password(password text, role_name text DEFAULT NULL) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_set_peer_password' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.set_peer_password(text, text) FROM PUBLIC;
COMMENT ON FUNCTION quorum.set_peer_password(text, text) IS
	'stores the password with which this node logs in to the others; sets up the role if it is a '
	'new one';

CREATE FUNCTION quorum.wants_vote() RETURNS boolean
	AS 'MODULE_PATHNAME', 'quorum_wants_vote' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.wants_vote() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.wants_vote() TO quorum_peer;
COMMENT ON FUNCTION quorum.wants_vote() IS
	'internal: whether this node has joined to become a voter once there are three nodes';

/* ---- a new cluster ---- */

CREATE FUNCTION quorum.create_cluster(node_name text, conninfo text) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_create_cluster' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.create_cluster(text, text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.create_cluster(text, text) TO quorum_admin;
COMMENT ON FUNCTION quorum.create_cluster(text, text) IS
	'makes this server the first node of a new cluster; conninfo is how the other nodes reach it';

CREATE FUNCTION quorum.create_cluster(node_name text, conninfo text, writes text) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_create_cluster_1_1' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.create_cluster(text, text, text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.create_cluster(text, text, text) TO quorum_admin;
COMMENT ON FUNCTION quorum.create_cluster(text, text, text) IS
	'makes this server the first node of a new cluster, in the given write mode; see '
	'quorum.set_writes()';

/* For the permanent loss of a majority.  The cluster continues in a new generation. */
CREATE FUNCTION quorum.force_new_cluster(accept_data_loss bool DEFAULT false) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_force_new_cluster' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.force_new_cluster(bool) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.force_new_cluster(bool) TO quorum_admin;
COMMENT ON FUNCTION quorum.force_new_cluster(bool) IS
	'after the loss of a majority, makes this node the only voter; commits that it never received '
	'are lost';

/* ---- joining ---- */

CREATE FUNCTION quorum.join_cluster(
	node_name text, conninfo text, via text, as_voter bool DEFAULT true,
	overwrite bool DEFAULT false)
	RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_join_cluster' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.join_cluster(text, text, text, bool, bool) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.join_cluster(text, text, text, bool, bool) TO quorum_admin;
COMMENT ON FUNCTION quorum.join_cluster(text, text, text, bool, bool) IS
	'joins this server to the cluster at via, and waits until it has caught up; overwrite '
	'replaces its rows in replicated tables with the cluster''s';

CREATE FUNCTION quorum.request_membership(
	node_name text, conninfo text, instance_id text, as_voter bool DEFAULT true,
	OUT cluster_id text, OUT node_id int, OUT config_slot bigint, OUT config bytea)
	AS 'MODULE_PATHNAME', 'quorum_request_membership' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.request_membership(text, text, text, bool) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.request_membership(text, text, text, bool) TO quorum_admin;
COMMENT ON FUNCTION quorum.request_membership(text, text, text, bool) IS
	'internal: a joining server calls it on the leader, which adds it to the cluster';

CREATE FUNCTION quorum.check_join(node_name text, conninfo text, via text) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_check_join' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.check_join(text, text, text) FROM PUBLIC;
COMMENT ON FUNCTION quorum.check_join(text, text, text) IS
	'internal: raises the error that a join would, as far as a standby can tell before its '
	'promotion';

CREATE FUNCTION quorum.join_as_witness(node_name text, conninfo text, via text) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_join_as_witness' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.join_as_witness(text, text, text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.join_as_witness(text, text, text) TO quorum_admin;
COMMENT ON FUNCTION quorum.join_as_witness(text, text, text) IS
	'joins this server to the cluster at via as a witness, which votes but holds no tables and '
	'never leads';

CREATE FUNCTION quorum.join_as_witness(node_name text, conninfo text, via text, as_voter bool)
	RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_join_as_witness' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.join_as_witness(text, text, text, bool) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.join_as_witness(text, text, text, bool) TO quorum_admin;
COMMENT ON FUNCTION quorum.join_as_witness(text, text, text, bool) IS
	'joins this server to the cluster at via as a witness; without as_voter, it votes only after '
	'promote_nodes()';

CREATE FUNCTION quorum.request_witness(
	node_name text, conninfo text, instance_id text, OUT cluster_id text, OUT node_id int,
	OUT config_slot bigint, OUT config bytea)
	AS 'MODULE_PATHNAME', 'quorum_request_witness' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.request_witness(text, text, text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.request_witness(text, text, text) TO quorum_admin;
COMMENT ON FUNCTION quorum.request_witness(text, text, text) IS
	'internal: a joining instance calls it on the leader, which adds it to the cluster as a '
	'witness';

CREATE FUNCTION quorum.request_witness(
	node_name text, conninfo text, instance_id text, as_voter bool, OUT cluster_id text,
	OUT node_id int, OUT config_slot bigint, OUT config bytea)
	AS 'MODULE_PATHNAME', 'quorum_request_witness' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.request_witness(text, text, text, bool) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.request_witness(text, text, text, bool) TO quorum_admin;
COMMENT ON FUNCTION quorum.request_witness(text, text, text, bool) IS
	'internal: a joining instance calls it on the leader, which adds it to the cluster as a '
	'witness';

/* ---- leaving ---- */

CREATE FUNCTION quorum.remove_node(node_name text) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_remove_node' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.remove_node(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.remove_node(text) TO quorum_admin;
COMMENT ON FUNCTION quorum.remove_node(text) IS
	'removes a member, which may be down; the remaining voters must have a quorum';

CREATE FUNCTION quorum.request_removal(node_id int) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_request_removal' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.request_removal(int) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.request_removal(int) TO quorum_admin, quorum_peer;
COMMENT ON FUNCTION quorum.request_removal(int) IS
	'internal: another node calls it on the leader, which removes that member from the cluster';

CREATE FUNCTION quorum.leave_cluster(force bool DEFAULT false) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_leave_cluster' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.leave_cluster(bool) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.leave_cluster(bool) TO quorum_admin;
COMMENT ON FUNCTION quorum.leave_cluster(bool) IS
	'makes this node a standalone server that keeps its data; with force, the other nodes are not '
	'contacted';

CREATE PROCEDURE quorum.rejoin_cluster(
	node_name text, conninfo text, via text, as_voter bool DEFAULT true)
	AS 'MODULE_PATHNAME', 'quorum_rejoin_cluster' LANGUAGE C;
REVOKE ALL ON PROCEDURE quorum.rejoin_cluster(text, text, text, bool) FROM PUBLIC;
GRANT EXECUTE ON PROCEDURE quorum.rejoin_cluster(text, text, text, bool) TO quorum_admin;
COMMENT ON PROCEDURE quorum.rejoin_cluster(text, text, text, bool) IS
	'replaces this node by a new member of the cluster at via; keeps the rows that match the '
	'cluster''s, deletes all others, and refuses writes meanwhile';

CREATE FUNCTION quorum.release_server() RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_release_server' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.release_server() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.release_server() TO quorum_admin;
COMMENT ON FUNCTION quorum.release_server() IS
	'lets a server that has left its cluster look like a primary again';

/* ---- voters and learners ---- */

CREATE FUNCTION quorum.promote_nodes(VARIADIC names text[]) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_promote_nodes' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.promote_nodes(text[]) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.promote_nodes(text[]) TO quorum_admin;
COMMENT ON FUNCTION quorum.promote_nodes(text[]) IS
	'makes these learners voters, if all of them have caught up; one voter becomes three in one '
	'step';

CREATE FUNCTION quorum.demote_node(node_name text) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_demote_node' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.demote_node(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.demote_node(text) TO quorum_admin;
COMMENT ON FUNCTION quorum.demote_node(text) IS
	'makes a voter a learner, after a switchover if it is the leader';

CREATE FUNCTION quorum.request_voters(node_ids int[], vote bool) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_request_voters' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.request_voters(int[], bool) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.request_voters(int[], bool) TO quorum_admin, quorum_peer;
COMMENT ON FUNCTION quorum.request_voters(int[], bool) IS
	'internal: another node calls it on the leader, which promotes or demotes these members';

/* ---- addresses ---- */

CREATE FUNCTION quorum.alter_node(node_name text, conninfo text) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_alter_node' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.alter_node(text, text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.alter_node(text, text) TO quorum_admin;
COMMENT ON FUNCTION quorum.alter_node(text, text) IS
	'changes the connection string with which the other nodes reach a member; the member may be '
	'down';

CREATE FUNCTION quorum.request_address(node_id int, conninfo text) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_request_address' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.request_address(int, text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.request_address(int, text) TO quorum_admin, quorum_peer;
COMMENT ON FUNCTION quorum.request_address(int, text) IS
	'internal: another node asks the leader for a change of a member''s address';

/* ---- switchover ---- */

CREATE FUNCTION quorum.transfer_leadership(node_name text DEFAULT NULL) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_transfer_leadership' LANGUAGE C VOLATILE;
REVOKE ALL ON FUNCTION quorum.transfer_leadership(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.transfer_leadership(text) TO quorum_admin;
COMMENT ON FUNCTION quorum.transfer_leadership(text) IS
	'switches over to the named voter, or to the most up-to-date one, and waits until it is the '
	'leader';

CREATE FUNCTION quorum.request_transfer(node_id int) RETURNS void
	AS 'MODULE_PATHNAME', 'quorum_request_transfer' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum.request_transfer(int) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.request_transfer(int) TO quorum_admin, quorum_peer;
COMMENT ON FUNCTION quorum.request_transfer(int) IS
	'internal: asks the leader to switch over to that member, or to any member for 0';
