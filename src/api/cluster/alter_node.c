/*
 * alter_node.c
 *	  quorum.alter_node(): changes the address at which a member is reached.
 *
 * Runs in client backends.  Must never let a copy of a node replace the original, so the server
 * that responds at an address is asked for its identity.
 *
 * If there is a leader, the new address is a log entry like any membership change, regardless of
 * which node is called and whether the member is running.  If all machines have moved, no node can
 * reach another and there is no leader.  The address is then recorded on this node only
 * (consensus/addresses.c), and the next leader writes it to the log.  That only redirects links, so
 * it cannot split the cluster.  A copy of all disks started beside the originals could, so the
 * change is refused while the member still responds at its old address.
 *
 * A new connection string replaces the links to the member at once, and a cluster without a quorum
 * could not take it back.  So the members try it first; see check_links().
 *
 * Locks: see membership.c.  The lock is released before waiting for another node.
 */
#include "postgres.h"

#include "fmgr.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"

#include "api/cluster/leadership.h"
#include "api/cluster/membership.h"
#include "base/node/shmem.h"
#include "base/util/conninfo.h"
#include "base/util/wait.h"
#include "transaction/capture/capture.h"
#include "transaction/remote/link_trial.h"
#include "transaction/remote/node_check.h"
#include "transaction/remote/peer_address.h"
#include "transaction/sessions/may_write.h"

#define LEADER_TIMEOUT_MS 5000		/* an election takes less */
#define CHANGE_TIMEOUT_MS 60000
#define RETRY_MS 200
#define STATUS_INTERVAL_MS 20
#define CHANGE_GOES_ON "the change may still take place; see quorum.nodes"

PG_FUNCTION_INFO_V1(quorum_alter_node);
PG_FUNCTION_INFO_V1(quorum_request_address);

static const char *new_conninfo = NULL; /* argument of the current call, for leader_try() */

/* ---- identifying the server at an address ---- */

/*
 * Returns the node name of the server at conninfo: empty if it is not a member of a cluster, NULL
 * if no server responds.  The first query is one that any PostgreSQL server can answer.
 */
static char *
name_at(const char *conninfo, const char *target, const char **instance_id)
{
	char	   *why_not = NULL;
	PeerConnection *peer = peer_connect(conninfo, NULL, target, &why_not);
	PeerResult *answer;

	*instance_id = "";
	if (peer == NULL)
		return NULL;
	answer = peer_query(peer, "SELECT pg_catalog.to_regclass('quorum.status')", 0, NULL);
	if (answer->rows[0][0] == NULL)
	{
		peer_close(peer);
		return pstrdup("");
	}
	check_is_quorum_node(peer, target, "quorum_peer");
	answer = peer_query(peer, "SELECT coalesce(node_name, ''), quorum.instance_id() FROM quorum.status", 0, NULL);
	peer_close(peer);
	*instance_id = answer->rows[0][1];
	return answer->rows[0][0];
}

/* Returns the result of a login from this node. */
static LinkTrial
check_new_address(const NodeStatus *status, const MemberState *member, const char *conninfo)
{
	const char *instance_id;
	char	   *name = NULL;
	LinkTrial	trial;

	for (int i = 0; i < status->member_count; i++)
		if (status->members[i].node_id != member->node_id &&
			strcmp(conninfo_for_display(status->members[i].conninfo), conninfo_for_display(conninfo)) == 0)
			ereport(ERROR,
					(errcode(ERRCODE_DUPLICATE_OBJECT),
					 errmsg("conninfo is already used by node \"%s\"", status->members[i].node_name),
					 errhint("Give the host and port at which node \"%s\" itself is reached.", member->node_name)));
	trial = link_try_with_retries(conninfo, member->node_name);
	if (trial.result == LOGIN_FAILS || trial.result == LOGIN_BROKEN)
		name = name_at(conninfo, "the server at the new address", &instance_id);
	if (trial.result == LOGIN_NO_ANSWER)
		ereport(NOTICE,
				(errmsg("no server responds at the new address of node \"%s\" yet", member->node_name)));
	else if (name != NULL && strcmp(name, member->node_name) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("conninfo points to a server other than node \"%s\"", member->node_name),
				 name[0] != '\0' ? errdetail("Node \"%s\" answers there.", name) :
				 errdetail("That server is not a member of a cluster."),
				 errhint("Give the host and port at which the other nodes reach node \"%s\".", member->node_name)));
	return trial;
}

/* ---- what the change would do to the links ---- */

static bool
is_linked(const MemberState *member)
{
	return member->link.state == LINK_UP;
}

/* A failed trial is an error if it would replace a link that works. */
static void
report_failed_trial(bool works_now, const char *from, const MemberState *member, const char *why)
{
	ereport(works_now ? ERROR : WARNING,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
			 errmsg("node \"%s\" cannot connect to node \"%s\" with the new connection string",
					from, member->node_name),
			 errdetail_internal("%s", why),
			 errhint("Check the options, and on that node the files that they name and the "
					 "password. Check pg_hba.conf on node \"%s\".", member->node_name)));
}

/* Each machine has its own certificates, password file and routes. */
static void
try_from(const MemberState *other, const MemberState *member)
{
	const char *parameters[] = {member->node_name, new_conninfo};
	char	   *why_not;
	PeerConnection *peer = peer_connect(other->conninfo, NULL,
										psprintf("node \"%s\"", other->node_name), &why_not);
	PeerResult *answer;

	if (peer == NULL)
	{
		ereport(WARNING,
				(errmsg("could not ask node \"%s\" to try the new connection string",
						other->node_name),
				 errdetail_internal("%s", why_not)));
		return;
	}
	answer = peer_query(peer, "SELECT quorum.try_link($1, $2), EXISTS (SELECT FROM quorum.nodes"
						" WHERE node_name = $1 AND link_state = 'up')", 2, parameters);
	if (answer->rows[0][0] != NULL)
		report_failed_trial(strcmp(answer->rows[0][1], "t") == 0, other->node_name, member,
							answer->rows[0][0]);
	peer_close(peer);
}

/* Would the voters that can be reached now lose their majority without this member? */
static bool
quorum_depends_on(const NodeStatus *status, const MemberState *member)
{
	int			voters = 0;
	int			remaining = 0;

	for (int i = 0; i < status->member_count; i++)
	{
		const MemberState *other = &status->members[i];

		if (!other->is_voter)
			continue;
		voters++;

		/* The login shows an address that the previous call has changed, even this node's. */
		if (other != member && (is_linked(other) || other->node_id == shmem_node_id()) &&
			link_try(other->conninfo, other->node_name).result != LOGIN_NO_ANSWER)
			remaining++;
	}
	return member->is_voter && voters > 1 && remaining == voters / 2;
}

static bool
is_reached_now(const MemberState *member)
{
	return is_linked(member) || link_try(member->conninfo, member->node_name).result == LOGIN_WORKS;
}

/*
 * Silence at the new address means that the member is down or has not moved yet, which is allowed
 * if the others can do without it.  If a server is there, every link that works now must also work
 * with the new connection string.
 */
static void
check_links(const NodeStatus *status, const MemberState *member, LinkTrial trial)
{
	const MemberState *self = status_member(status, shmem_node_id());

	if (self == NULL || status->member_count == 1)
		return;
	if (trial.result == LOGIN_NO_ANSWER)
	{
		if (quorum_depends_on(status, member) && is_reached_now(member))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("the cluster would lose its quorum without node \"%s\"",
							member->node_name),
					 errdetail("No server responds at the new address: %s", trial.why_not),
					 errhint("Check the address. If it is right, bring the other voters back "
							 "first, or move the node before you call this function.")));
		return;
	}
	if (trial.result == LOGIN_BUSY)
		link_report_busy(is_reached_now(member) ? ERROR : WARNING, member->node_name, trial.why_not);
	else if (trial.result != LOGIN_WORKS)
		report_failed_trial(is_reached_now(member), self->node_name, member, trial.why_not);
	for (int i = 0; i < status->member_count; i++)
		if (&status->members[i] != member && is_linked(&status->members[i]))
			try_from(&status->members[i], member);
}

/* ---- through the log ---- */

/* Proposes the new address.  Runs on the leader. */
static void
request_address_here(uint32 node_id)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	MemberChange change = {.kind = MEMBER_MOVE, .node_id = node_id};
	const MemberState *member;

	require_leadership();
	gate_check_may_write();
	shmem_get_status(status);
	member = status_member(status, node_id);
	if (member == NULL || strcmp(member->conninfo, new_conninfo) == 0)
		return;
	check_links(status, member, check_new_address(status, member, new_conninfo));
	strlcpy(change.conninfo, new_conninfo, sizeof(change.conninfo));
	lock_membership();
	PG_TRY();
	{
		(void) gate_propose_member_change(&change);
	}
	PG_FINALLY();
	{
		unlock_membership();
	}
	PG_END_TRY();
	pfree(status);
}

Datum
quorum_request_address(PG_FUNCTION_ARGS)
{
	require_started_member();
	new_conninfo = text_to_cstring(PG_GETARG_TEXT_PP(1));
	check_conninfo(new_conninfo, "conninfo");
	peer_address_check_new(new_conninfo);
	request_address_here((uint32) PG_GETARG_INT32(0));
	PG_RETURN_VOID();
}

/* Does this node's member list, which its links follow, have the new address yet? */
static bool
is_known_here(uint32 node_id)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	const MemberState *member;
	bool		is_known;

	shmem_get_status(status);
	member = status_member(status, node_id);
	if (member == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("the node was removed from the cluster meanwhile")));
	is_known = strcmp(member->conninfo, new_conninfo) == 0;
	pfree(status);
	return is_known;
}

/* Asks the leader for the change and waits for it.  Returns false if there is no leader. */
static bool
change_by_log(uint32 node_id)
{
	char	   *sql = psprintf("SELECT quorum.request_address($1, %s)", quote_literal_cstr(new_conninfo));
	Deadline	deadline = deadline_in_ms(CHANGE_TIMEOUT_MS);
	Deadline	leader_deadline = deadline_in_ms(LEADER_TIMEOUT_MS);
	bool		was_asked = false;
	ErrorData  *why_not = NULL;

	while (!is_known_here(node_id))
	{
		if (!was_asked && deadline_has_passed(leader_deadline))
			return false;
		if (deadline_has_passed(deadline))
			ereport(ERROR,
					(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
					 errmsg("the new address is not known on this node within %d seconds", CHANGE_TIMEOUT_MS / 1000),
					 errhint("Check quorum.nodes, and call the function again if the change has not taken effect.")));
		if (!was_asked)
			was_asked = leader_try(request_address_here, sql, node_id, &why_not);
		wait_for_change(was_asked ? STATUS_INTERVAL_MS : RETRY_MS, CHANGE_GOES_ON);
	}
	return true;
}

/* ---- without a leader ---- */

static void
check_old_address(const MemberState *member, uint32 own_node_id)
{
	const char *instance_id;
	char	   *name = name_at(member->conninfo, "the server at the old address", &instance_id);

	if (name == NULL || strcmp(name, member->node_name) != 0 ||
		(member->node_id == own_node_id && strcmp(instance_id, own_instance_id()) == 0))
		return;
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("node \"%s\" still answers at its old address", member->node_name),
			 errdetail("There is no leader, and two servers with the data of one node could cause split brain."),
			 errhint("If the node has moved, shut down the old server permanently.")));
}

static void
change_on_this_node(const NodeIdentity *identity, uint32 node_id)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	const MemberState *member;
	Deadline	deadline = deadline_in_ms(CHANGE_TIMEOUT_MS);
	LinkTrial	trial;

	lock_membership();
	shmem_get_status(status);
	member = status_member(status, node_id);
	trial = check_new_address(status, member, new_conninfo);
	check_old_address(member, identity->node_id);
	check_links(status, member, trial);
	LWLockAcquire(QuorumShmem->lock, LW_EXCLUSIVE);
	strlcpy(QuorumShmem->address_request.conninfo, new_conninfo, sizeof(QuorumShmem->address_request.conninfo));
	QuorumShmem->address_request.node_id = node_id;
	LWLockRelease(QuorumShmem->lock);
	shmem_wake_consensus();
	while (!is_known_here(node_id))
	{
		if (deadline_has_passed(deadline))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("consensus worker has not accepted the new address"),
					 errhint("See last_error in quorum.status and the server log.")));
		wait_for_change(STATUS_INTERVAL_MS, CHANGE_GOES_ON);
	}
	ereport(NOTICE,
			(errmsg("the cluster has no leader, so the new address of node \"%s\" is known on this "
					"node only", member->node_name),
			 errhint("Call quorum.alter_node() on every node for each node that has moved, until a "
					 "majority can elect a leader.")));
	pfree(status);
}

/*
 * A string without a user or a database is a short one, as quorum.join() takes it.  It keeps those of
 * the member, and its port and TLS options.  A full one is taken as it is, so it can also remove an option.
 */
static const char *
complete_like(const char *conninfo, const char *present)
{
	static const char *const keywords[] = {"user", "dbname", "port"};

	if ((conninfo_get_user(conninfo) != NULL || conninfo_get_user(present) == NULL) &&
		(conninfo_get_option(conninfo, "dbname") != NULL || conninfo_get_option(present, "dbname") == NULL))
		return conninfo;
	for (int i = 0; i < lengthof(keywords); i++)
	{
		const char *value = conninfo_get_option(present, keywords[i]);

		if (value != NULL)
			conninfo = conninfo_with_default(conninfo, keywords[i], value);
	}
	return conninfo_with_security_of(conninfo, present);
}

Datum
quorum_alter_node(PG_FUNCTION_ARGS)
{
	char	   *node_name = text_to_cstring(PG_GETARG_TEXT_PP(0));
	NodeIdentity identity;
	NodeStatus *status = palloc(sizeof(NodeStatus));
	const MemberState *member;

	new_conninfo = text_to_cstring(PG_GETARG_TEXT_PP(1));
	check_conninfo(new_conninfo, "conninfo");
	require_membership(&identity);
	if (pg_atomic_read_u32(&QuorumShmem->removed) != 0)
		gate_check_may_write(); /* raises the error for a removed node */
	shmem_get_status(status);
	member = status_member_by_name(status, node_name);
	if (member == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("the cluster has no node named \"%s\"", node_name),
				 errhint("See quorum.nodes for the members.")));
	new_conninfo = complete_like(new_conninfo, member->conninfo);
	check_conninfo(new_conninfo, "conninfo");	/* again, for its length */
	peer_address_check_new(new_conninfo);
	if (!change_by_log(member->node_id))
		change_on_this_node(&identity, member->node_id);
	PG_RETURN_VOID();
}
