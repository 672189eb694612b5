/*
 * may_write.c
 *	  Does this node take writes now, and what is said if not: 25006, not committed.  Process: client backend.
 *
 * The consensus worker decides it (members.c), and publishes it.  Must never be asked about a transaction that may have left this instance.
 *
 * Locks: QuorumShmem->lock, shortly.
 */
#include "postgres.h"

#include "base/node/former_member.h"
#include "base/node/log_format.h"
#include "base/node/shmem.h"
#include "base/util/error_names.h"
#include "ipc/status/failover_watch.h"
#include "transaction/sessions/may_write.h"
#include "transaction/sessions/refusal.h"

void
gate_report_witness(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
			 errmsg("this node is a witness: it votes, and holds no tables"),
			 errhint("Connect to a data node. quorum.connection_string() lists them.")));
}

void
gate_report_no_writes(void)
{
	NodeStatus	status;
	NodeIdentity identity;
	Refusal		reason = node_refusal(&status, &identity);

	if (server_is_detached())
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
				 errmsg("this node is not a running member of a cluster"),
				 errhint(DETACHED_REMEDY)));
	if (reason == REFUSAL_NO_CLUSTER)
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
				 errmsg("this node is not a running member of a cluster"),
				 errhint("See quorum.status. On a new node, call quorum.create_cluster() or "
						 "quorum.join_cluster(). On a former member, call quorum.leave_cluster(). On a "
						 "restored backup, call quorum.create_cluster_from_backup(). After pg_upgrade, "
						 "stop the server and move the directory pg_quorum from the old data directory to "
						 "the new one.")));
	if (identity.is_witness)
		gate_report_witness();
	if (reason == REFUSAL_STARTING)
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION), errname(ERRNAME_NOT_COMMITTED),
				 errmsg("no quorum: the transaction was not committed"),
				 errdetail("This node has just started, and has not reached the other nodes yet."),
				 errhint("Retry, or connect to another node.")));
	if (reason == REFUSAL_LEFT_BEHIND)
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION), errname(ERRNAME_NOT_COMMITTED),
				 errmsg("this node was left behind by the cluster: the transaction was not committed"),
				 errdetail_internal("%s", shmem_last_error()),
				 errhint("Connect to a member. To make this node a standalone server that keeps its rows, "
						 "call quorum.leave_cluster(force => true). " REJOIN_HINT)));
	if (reason == REFUSAL_REMOVED)
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION), errname(ERRNAME_NOT_COMMITTED),
				 errmsg("this node was removed from the cluster: the transaction was not committed"),
				 errhint("Connect to a member. To make this node a standalone server that keeps its rows, "
						 "call quorum.leave_cluster(). " REJOIN_HINT)));
	if (reason == REFUSAL_APPLY_STOPPED)
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
				 errmsg("this node has stopped applying the log and takes no writes"),
				 errhint("See last_error in quorum.status.")));
	if (reason == REFUSAL_MINORITY)
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION), errname(ERRNAME_NOT_COMMITTED),
				 errmsg("no quorum: the transaction was not committed"),
				 errdetail_minority(&status, &identity),
				 errhint("Connect to a node in the majority, or retry when more nodes are back.")));
	if (reason == REFUSAL_NO_LEADER)
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION), errname(ERRNAME_NOT_COMMITTED),
				 errmsg("no quorum: the transaction was not committed"),
				 errdetail("Node \"%s\" has links with %d of %d voters, but no leader with a majority responded in time.",
						   identity.node_name, status.voters_reachable, status.voter_count),
				 errhint("Retry, or connect to another node.")));
	ereport(ERROR,
			(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION), errname(ERRNAME_NOT_COMMITTED),
			 errmsg("this node is not ready to take writes: the transaction was not committed"),
			 errdetail("An election is under way, or node \"%s\" has not applied all of the log yet.", identity.node_name),
			 errhint("Retry.")));
}

static void
report_quarantine(void)
{
	char		quarantine[sizeof(QuorumShmem->quarantine)];

	LWLockAcquire(QuorumShmem->lock, LW_SHARED);
	strlcpy(quarantine, QuorumShmem->quarantine, sizeof(quarantine));
	LWLockRelease(QuorumShmem->lock);
	ereport(ERROR,
			(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
			 errmsg("this node takes no writes: its copy of a replicated table differs from that of a majority of the nodes"),
			 quarantine[0] != '\0' ? errdetail_internal("%s", quarantine) : 0,
			 errhint("Connect to another node until an administrator has called quorum.repair() for the table on this one. "
					 "The majority can be wrong, so review quorum.diverging_keys() first.")));
}

void
gate_check_may_write(void)
{
	if (pg_atomic_read_u32(&QuorumShmem->may_write) == 0)
		gate_report_no_writes();
	if (pg_atomic_read_u32(&QuorumShmem->quarantined_tables) != 0)
		report_quarantine();
	failover_warn_writer();
}

void
gate_check_started(void)
{
	if (!node_has_started())
		gate_check_may_write();
	require_started_node();
}
