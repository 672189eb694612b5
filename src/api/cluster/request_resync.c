/*
 * request_resync.c
 *	  quorum.resync(): asks the apply worker to replace this node's replicated data with a donor's.
 *
 * Runs in a client backend, also while apply has stopped.  The apply worker does the work
 * (replica/resync/resync.c), and goes on if the caller leaves.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "fmgr.h"
#include "mb/pg_wchar.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"

#include "api/cluster/membership.h"
#include "base/catalog/unfinished_copy.h"
#include "base/node/shmem.h"
#include "base/util/wait.h"
#include "ipc/apply/resync_state.h"
#include "replica/resync/resync.h"
#include "transaction/remote/node_check.h"
#include "transaction/sessions/may_write.h"
#include "transaction/sessions/refusal.h"

PG_FUNCTION_INFO_V1(quorum_resync);

#define POLL_INTERVAL_MS 100
#define DONOR_WAIT_MS 5000
#define RETRY_FOR_MS 30000
#define RETRY_INTERVAL_MS 500

static uint32
find_donor(const NodeStatus *status, uint32 own_id, const char *name)
{
	for (int i = 0; i < status->member_count; i++)
	{
		const MemberState *member = &status->members[i];

		if (strcmp(member->node_name, name) == 0 && member->node_id != own_id && !member->is_witness)
			return member->node_id;
	}
	ereport(ERROR,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
			 errmsg("\"%s\" is not another data node of this cluster", name),
			 errhint("See quorum.nodes for the members.")));
	return 0;					/* keep compiler quiet */
}

/*
 * A node that has just started has no report of the others yet.  If none comes, the apply worker
 * refuses the request and gives the reason.
 */
static void
wait_for_donor(uint32 donor_id)
{
	Deadline	deadline = deadline_in_ms(DONOR_WAIT_MS);

	while (!resync_has_donor(donor_id) && !deadline_has_passed(deadline))
		wait_for_change(POLL_INTERVAL_MS, "the resync has not started");
}

/* A donor refuses at once while it finishes the creation of a database, for example.  That soon passes. */
static void
run_resync(const ResyncRequest *request, ResyncResult *result)
{
	Deadline	deadline = deadline_in_ms(RETRY_FOR_MS);

	for (;;)
	{
		if (!resync_request_submit(request))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_IN_USE),
					 errmsg("a resync of this node has already been requested"),
					 errhint("See quorum.snapshot_progress.")));
		shmem_wake_apply();
		while (!resync_request_poll(result))
		{
			if (shmem_log_is_gone())
				report_node_is_out();
			wait_for_change(POLL_INTERVAL_MS, "the resync continues in the background");
		}
		if (result->sqlerrcode != ERRCODE_T_R_SERIALIZATION_FAILURE || instance_copy_is_unfinished() ||
			deadline_has_passed(deadline))
			return;
		wait_for_change(RETRY_INTERVAL_MS, "the resync has not started");
	}
}

Datum
quorum_resync(PG_FUNCTION_ARGS)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	NodeIdentity identity;
	ResyncRequest request = {.may_drop_local_objects = !PG_ARGISNULL(1) && PG_GETARG_BOOL(1)};
	ResyncResult result;

	/* Extension 1.5 lacks that argument. */
	request.keeps_references = PG_NARGS() > 2 && !PG_ARGISNULL(2) && PG_GETARG_BOOL(2);
	require_membership(&identity);
	require_workers();
	if (identity.is_witness)
		gate_report_witness();
	shmem_get_status(status);
	if (!PG_ARGISNULL(0))
		request.donor_id = find_donor(status, identity.node_id, text_to_cstring(PG_GETARG_TEXT_PP(0)));
	if (status->role == NODE_LEADER && pg_atomic_read_u32(&QuorumShmem->apply_failed) == 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot resynchronize the leader"),
				 errdetail("A node serves no replicated tables during a resync."),
				 errhint("Call quorum.transfer_leadership() first.")));
	wait_for_donor(request.donor_id);
	run_resync(&request, &result);
	InvalidateCatalogSnapshot();
	result.message[pg_encoding_verifymbstr(GetDatabaseEncoding(), result.message, (int) strlen(result.message))] = '\0';
	if (result.sqlerrcode != 0)
		ereport(ERROR,
				(errcode(result.sqlerrcode),
				 errmsg("could not resynchronize this node: %s", result.message),
				 instance_copy_is_unfinished() ?
				 errdetail("The copy of the databases has begun. This node serves none of them until it has "
						   "succeeded, and keeps trying.") :
				 errdetail("The tables of this node are unchanged.")));
	if (result.message[0] != '\0')
		ereport(WARNING,
				(errmsg("the resync dropped local objects: %s", result.message),
				 errhint("Create them again on this node if they are still needed.")));
	PG_RETURN_VOID();
}
