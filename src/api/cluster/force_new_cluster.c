/*
 * force_new_cluster.c
 *	  quorum.force_new_cluster(): the operator of a survivor continues a cluster whose majority is lost.
 *
 * Runs in a client backend of the survivor.  Must never act while a majority can be reached from here, nor without being told in so many words
 * that data may be lost; it decides nothing about the log: it leaves a request for the consensus worker (consensus/generation.c) and waits.
 *
 * What it cannot know: whether the others run where this node does not hear them.  Then two clusters take writes until one hears of the other;
 * that one stops for good, and what it acknowledged meanwhile is in its tables only.
 *
 * Locks: see membership.c.
 */
#include "postgres.h"

#include "access/xact.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/timestamp.h"

#include "api/cluster/membership.h"
#include "base/node/config.h"
#include "base/node/generation.h"
#include "base/node/shmem.h"
#include "base/util/error_names.h"
#include "base/util/wait.h"
#include "ipc/apply/rows_to_keep.h"
#include "ipc/proposals/proposal_queue.h"
#include "ipc/proposals/turn.h"
#include "transaction/remote/node_check.h"
#include "transaction/sessions/writer.h"

#define LEADERSHIP_TIMEOUT_MS 30000
#define STATUS_INTERVAL_MS 50
#define QUIET_ELECTIONS 3			/* no majority may be heard for that many election timeouts */

PG_FUNCTION_INFO_V1(quorum_force_new_cluster);

/* ---- refusals ---- */

/* What is done is not undone by a rollback. */
static void
refuse_transaction_block(void)
{
	if (IsTransactionBlock() || IsSubTransaction())
		ereport(ERROR,
				(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
				 errmsg("quorum.force_new_cluster() cannot run inside a transaction block")));
}

/* The extension's privileges say the same; this holds if somebody granted EXECUTE too widely. */
static void
check_role(void)
{
	Oid			role = get_role_oid("quorum_admin", true);

	if (!superuser() && (!OidIsValid(role) || !is_member_of_role(GetUserId(), role)))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied to force a new cluster"),
				 errdetail("Role \"%s\" is not a member of role \"quorum_admin\".", GetUserNameFromId(GetUserId(), false))));
}

static void
refuse_unfit(const NodeStatus *status)
{
	if (pg_atomic_read_u32(&QuorumShmem->removed) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node is no longer a member of the cluster"),
				 errdetail_internal("%s", shmem_last_error()),
				 errhint("Call the function on a current member.")));
	if (shmem_is_witness())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node is a witness, and holds no tables"),
				 errhint("Call the function on a data node. If none is left, restore a backup.")));
	if (rows_to_keep_pending())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node has not finished its initial sync"),
				 errdetail("The node still has the rows that it had before joining."),
				 errhint("Call the function on another node.")));
	if (status->role == NODE_STOPPED)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node takes no part in the consensus"),
				 errhint("See last_error in quorum.status.")));
	if (pg_atomic_read_u32(&QuorumShmem->apply_failed) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node has stopped applying the log, so it could not lead a new cluster"),
				 errhint("See last_error in quorum.status.")));
}

static void
refuse_majority(const NodeStatus *status)
{
	if (!status->has_quorum && status->voters_reachable < status->quorum_size)
		return;
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("a majority of the voters can be reached: the cluster is not lost"),
			 errdetail("%d of %d voters can be reached from this node; %d are needed.",
					   status->voters_reachable, status->voter_count, status->quorum_size),
			 errhint("Use quorum.remove_node() to remove members that are permanently lost.")));
}

/* The new cluster's log would begin below what these tables have, and what it says there would never be applied to them. */
static void
refuse_tables_ahead_of_log(void)
{
	uint64		copied_index = pg_atomic_read_u64(&QuorumShmem->copied_index);
	uint64		chosen_index = pg_atomic_read_u64(&QuorumShmem->chosen_index);

	if (chosen_index < copied_index)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node lacks part of the log that precedes its resynced tables"),
				 errdetail("The tables are at log index " UINT64_FORMAT ", the log ends with " UINT64_FORMAT ".", copied_index, chosen_index),
				 errhint("Choose another survivor. If there is none, call quorum.leave_cluster(force => true) here, which keeps the tables, and "
						 "then quorum.create_cluster() and quorum.replicate().")));
}

/* The highest index that this node has accepted. */
static uint64
accepted_index_of(const NodeStatus *status, uint32 node_id)
{
	uint64		index = Max(pg_atomic_read_u64(&QuorumShmem->accepted_index), turn_chosen_index());

	for (int i = 0; i < status->member_count; i++)
		if (status->members[i].node_id == node_id)
			index = Max(index, status->members[i].accepted_index);
	return index;
}

static void
demand_confirmation(const NodeStatus *status, uint32 node_id, bool is_confirmed)
{
	uint64		chosen_index = turn_chosen_index();
	uint64		accepted_index = accepted_index_of(status, node_id);

	if (is_confirmed)
		return;

	/* quorumctl up to 1.4 looks for the words "was not confirmed". */
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE), errname(ERRNAME_NOT_CONFIRMED),
			 errmsg("quorum.force_new_cluster() may lose transactions that were committed, and was not confirmed"),
			 errdetail("Transactions after log index " UINT64_FORMAT " that only the other voters "
					   "received are lost permanently. The " UINT64_FORMAT " entries after index "
					   UINT64_FORMAT " that this node has accepted become final, even if the other "
					   "voters decided otherwise and reported that to clients. If a majority of the other "
					   "voters is running beyond a network partition, both sides accept writes until "
					   "that majority learns of the new cluster, and its writes are then lost.",
					   accepted_index, accepted_index - chosen_index, chosen_index),
			 errhint("Restart a majority of the %d voters if possible. Otherwise make sure that all other "
					 "nodes are stopped, and call quorum.force_new_cluster(accept_data_loss => true) on "
					 "the survivor with the highest accepted_index in quorum.nodes.", status->voter_count)));
}

/* Between two leaders there is a moment without a quorum: that is not it. */
static void
watch_for_majority(void)
{
	Deadline	deadline = deadline_in_ms(QUIET_ELECTIONS * quorum_election_timeout_ms);

	while (!deadline_has_passed(deadline))
	{
		NodeStatus	status;

		shmem_get_status(&status);
		refuse_majority(&status);
		wait_for_change(STATUS_INTERVAL_MS, "nothing was changed");
	}
}

/* ---- the request ---- */

static void
leave_request(const NodeIdentity *identity, const NodeStatus *status)
{
	ClusterGeneration generation = identity->generation;

	generation_add(&generation, identity->node_name);
	ereport(LOG,
			(errmsg("quorum.force_new_cluster() was called by role \"%s\" on node \"%s\": generation %u of the cluster begins with this node alone",
					GetUserNameFromId(GetUserId(), false), identity->node_name, generation.number),
			 errdetail("The session's user is \"%s\". Chosen up to log index " UINT64_FORMAT ", accepted up to " UINT64_FORMAT ".",
					   GetUserNameFromId(GetSessionUserId(), false), turn_chosen_index(),
					   accepted_index_of(status, identity->node_id))));
	generation_file_write(GENERATION_REQUEST_FILE, &generation);
	shmem_restart_consensus();
}

static bool
leads_new_generation(uint32 number)
{
	NodeStatus	status;
	NodeIdentity identity;

	shmem_get_status(&status);
	shmem_get_identity(&identity);
	return identity.generation.number == number && status.role == NODE_LEADER && status.has_quorum &&
		pg_atomic_read_u32(&QuorumShmem->may_write) != 0;
}

static void
wait_until_leader(uint32 number)
{
	Deadline	deadline = deadline_in_ms(LEADERSHIP_TIMEOUT_MS);

	while (!leads_new_generation(number))
	{
		if (deadline_has_passed(deadline))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("new cluster was requested, but this node did not become its leader within %d seconds",
							LEADERSHIP_TIMEOUT_MS / 1000),
					 errhint("See last_error in quorum.status and the server log.")));
		wait_for_change(STATUS_INTERVAL_MS, "the new cluster was requested and starts in the background");
	}
}

Datum
quorum_force_new_cluster(PG_FUNCTION_ARGS)
{
	bool		is_confirmed = !PG_ARGISNULL(0) && PG_GETARG_BOOL(0);
	NodeIdentity identity;
	NodeStatus	status;

	check_role();
	require_membership(&identity);
	refuse_transaction_block();
	writer_outlive_change();
	lock_membership();
	shmem_get_status(&status);
	refuse_unfit(&status);
	refuse_tables_ahead_of_log();
	refuse_majority(&status);
	demand_confirmation(&status, identity.node_id, is_confirmed);
	watch_for_majority();

	leave_request(&identity, &status);
	wait_until_leader(identity.generation.number + 1);
	ereport(WARNING,
			(errmsg("node \"%s\" is the only voter of generation %u of the cluster", identity.node_name, identity.generation.number + 1),
			 errdetail("There is only one copy of the data until other nodes have joined. The former "
					   "members stop when they learn of the new cluster."),
			 errhint("Add nodes with quorum.join_cluster(). On a former member, call "
					 "quorum.leave_cluster(force => true) first.")));
	PG_RETURN_VOID();
}
