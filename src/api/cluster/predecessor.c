/*
 * predecessor.c
 *	  The member whose place this server takes; see the header.
 *
 * A promoted standby has its primary's tables, but not its journal, and so none of its promises.  It
 * therefore never goes on as the same node.  The old member is removed, and the server joins as a
 * physical copy (physical_copy.c), under the same name and with a new node ID.  If the old primary
 * returns, it is a removed node: it has no vote and no quorum.
 *
 * A primary that was demoted without pg_rewind and is promoted again still has its identity.  If its
 * standby has replaced it in between, it gives that up and joins in the same way.
 *
 * An interruption leaves a server without an identity, which refuses to use the marked tables, or a
 * learner that goes on joining in the background.  Repeating the call is right in both cases.
 *
 * Locks: see join.c and leaving.c.
 */
#include "postgres.h"

#include "api/cluster/leaving.h"
#include "api/cluster/membership.h"
#include "api/cluster/physical_copy.h"
#include "api/cluster/predecessor.h"
#include "base/catalog/lineage.h"
#include "base/node/config.h"
#include "base/node/identity.h"
#include "base/node/shmem.h"
#include "base/util/conninfo.h"
#include "base/util/wait.h"
#include "ipc/proposals/turn.h"
#include "ipc/status/node_problems.h"
#include "transaction/remote/node_check.h"
#include "transaction/sessions/writer.h"

#define LOOK_INTERVAL_MS 100

/* Returns its node ID and its conninfo, or NULL. */
static char **
find_member(PeerConnection *leader, const char *name)
{
	PeerResult *members = peer_query(leader, "SELECT node_id, conninfo FROM quorum.node_members()"
									 " WHERE node_name = $1", 1, &name);

	return members->row_count > 0 ? members->rows[0] : NULL;
}

/* The leader takes an election timeout to notice that a member has gone, also if it is new itself. */
static bool
leader_keeps_reaching(PeerConnection *leader, const char *name)
{
	Deadline	deadline = deadline_in_ms(3 * (int64) quorum_election_timeout_ms);

	while (peer_query(leader, "SELECT FROM quorum.node_members() WHERE node_name = $1"
					  " AND (reachable OR is_leader)", 1, &name)->row_count > 0)
		if (!wait_until(deadline, LOOK_INTERVAL_MS, WAIT_MEMBERSHIP))
			return true;
	return false;
}

/*
 * A copy of a node must not remove that while it runs.  If this server cannot log in at the member's
 * address, the leader's link to it shows whether a node is there.
 */
void
refuse_running_original(PeerConnection *leader, const char *name, const char *conninfo)
{
	char	   *why_not;
	PeerConnection *peer = peer_connect(conninfo, NULL, psprintf("node \"%s\"", name), &why_not);
	bool		is_running;

	if (peer == NULL)
		is_running = leader_keeps_reaching(leader, name);
	else
	{
		/* A primary that has become a standby is no node, although it has the files of one. */
		is_running = peer_query(peer, "SELECT WHERE pg_catalog.to_regclass('quorum.status') IS NOT NULL"
								" AND NOT pg_catalog.pg_is_in_recovery()", 0, NULL)->row_count > 0 &&
			peer_query(peer, "SELECT FROM quorum.status WHERE node_name = $1 AND quorum.instance_id() <> $2",
					   2, (const char *[]) {name, own_instance_id()})->row_count > 0;
		peer_close(peer);
	}
	if (is_running)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("node \"%s\" is still running on another server", name),
				 errdetail("This server has a copy of that node's files, and the call would remove the node."),
				 errhint("To replace that node, shut it down first. To add this server beside it, call "
						 "quorum.leave_cluster(force => true) here, and then join with overwrite => true.")));
}

void
predecessor_require_copy(void)
{
	Lineage		lineage;

	if (!lineage_of_database(&lineage) || !database_has_remains())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this database is not a physical copy of a member"),
				 errdetail("Only a member's promoted standby or restored base backup can replace it."),
				 errhint("Call quorum.remove_node() on a member, and then quorum.join() here.")));
}

static bool
node_has_lost_state(void)
{
	NodeProblems *problems = palloc(sizeof(NodeProblems));

	node_problems_get(problems);
	return (problems->kinds & PROBLEM_BIT(PROBLEM_LOST_STATE)) != 0;
}

bool
predecessor_is_replaced(PeerConnection *leader, const char *name, const char *conninfo)
{
	char	  **member = find_member(leader, name);
	NodeStatus *status = palloc(sizeof(NodeStatus));
	NodeIdentity identity;

	/* Node IDs mean nothing in another cluster or generation, so this comes first. */
	(void) physical_copy_check_lineage(leader);
	if (!identity_exists())
		return false;
	writer_await_start();
	shmem_get_identity(&identity);
	shmem_get_status(status);
	if (member == NULL || strtoul(member[0], NULL, 10) != identity.node_id)
		return false;

	/*
	 * A copy of all of a node's files has its identity too.  But the others look for that node at
	 * another address, or refuse the outdated journal, which stops the copy.
	 */
	return status->has_quorum || (conninfo_equals(member[1], conninfo) && !node_has_lost_state());
}

/* The local data of another member is not that of this one. */
static void
refuse_copy_of_other_member(PeerConnection *leader, const char *name)
{
	Lineage		source = {0};
	PeerResult *other;

	(void) lineage_of_database(&source);
	other = peer_query(leader, "SELECT node_name FROM quorum.node_members() WHERE node_id = $1 AND node_name <> $2",
					   2, (const char *[]) {psprintf("%u", source.node_id), name});
	if (other->row_count > 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this server cannot replace node \"%s\"", name),
				 errdetail("This server has the data of node \"%s\".", other->rows[0][0]),
				 errhint("Give that name. To add a copy beside its source, call quorum.join().")));
}

void
predecessor_prepare(PeerConnection *leader, const char *name)
{
	char	  **member = find_member(leader, name);
	NodeIdentity identity;

	refuse_copy_of_other_member(leader, name);
	if (member != NULL)
		refuse_running_original(leader, name, member[1]);
	shmem_get_identity(&identity);

	/*
	 * An interrupted call may have set the files aside without restarting the workers.  The journal is
	 * deleted only if its node is no member any more, since it would pile up with each switchover.
	 */
	if (identity_exists() || identity.node_id != 0 || turn_is_initialised())
		leave_as_physical_copy(identity.node_id == 0 || member == NULL ||
							   strtoul(member[0], NULL, 10) == identity.node_id);
}

void
predecessor_remove(PeerConnection *leader, const char *name)
{
	char	  **member = find_member(leader, name);

	if (member == NULL)
		return;

	/* Again, because the checks may have taken long.  By its ID, since the name may pass to another copy. */
	refuse_running_original(leader, name, member[1]);
	(void) peer_query_patiently(leader, "SELECT quorum.remove_node(node_name) FROM quorum.node_members()"
								" WHERE node_id = $1", 1, (const char *[]) {member[0]});
}
