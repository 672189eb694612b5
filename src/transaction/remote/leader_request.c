/*
 * leader_request.c
 *	  Sends a request to the current leader, or runs it here if this node leads.
 *
 * Runs in client backends and the slots worker.  An answer can be lost, so callers check the result
 * in this node's view of the cluster before they ask again.
 */
#include "postgres.h"

#include "utils/memutils.h"

#include "transaction/remote/leader_request.h"
#include "transaction/remote/peer_query.h"

const MemberState *
status_member(const NodeStatus *status, uint32 node_id)
{
	for (int i = 0; i < status->member_count; i++)
		if (node_id != 0 && status->members[i].node_id == node_id)
			return &status->members[i];
	return NULL;
}

const MemberState *
status_member_by_name(const NodeStatus *status, const char *node_name)
{
	for (int i = 0; i < status->member_count; i++)
		if (strcmp(status->members[i].node_name, node_name) == 0)
			return &status->members[i];
	return NULL;
}

/* A rejection (40001) comes from two changes at the same time. */
bool
is_passing_error(int sqlstate)
{
	int			category = ERRCODE_TO_CATEGORY(sqlstate);

	return category == MAKE_SQLSTATE('0', '8', '0', '0', '0') || sqlstate == ERRCODE_READ_ONLY_SQL_TRANSACTION ||
		sqlstate == ERRCODE_T_R_SERIALIZATION_FAILURE || sqlstate == ERRCODE_CONFIGURATION_LIMIT_EXCEEDED ||
		sqlstate == ERRCODE_ADMIN_SHUTDOWN || sqlstate == ERRCODE_CRASH_SHUTDOWN || sqlstate == ERRCODE_CANNOT_CONNECT_NOW;
}

static void
ask_remote_leader(const MemberState *leader, const LeaderRequest *request)
{
	char	   *target = psprintf("the leader, node \"%s\"", leader->node_name);
	PeerConnection *peer = peer_connect(leader->conninfo, NULL, target, NULL);
	const char *parameters[1] = {request->parameter};

	(void) peer_query(peer, request->sql, 1, parameters);
	peer_close(peer);
}

static void
ask_leader(const LeaderRequest *request)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	const MemberState *leader;

	shmem_get_status(status);
	leader = status_member(status, status->leader_id);
	if (status->role == NODE_LEADER)
		request->here(request->argument);
	else if (leader != NULL)
		ask_remote_leader(leader, request);
	else
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
				 errmsg("the cluster has no leader at the moment"),
				 errhint("Retry when a majority of its nodes is running.")));
}

bool
leader_try_request(const LeaderRequest *request, ErrorData **why_not)
{
	MemoryContext caller_context = CurrentMemoryContext;
	MemoryContext call_context = AllocSetContextCreate(caller_context, "question to the leader", ALLOCSET_SMALL_SIZES);
	volatile bool done = false;

	MemoryContextSwitchTo(call_context);
	PG_TRY();
	{
		ask_leader(request);
		done = true;
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(caller_context);
		*why_not = CopyErrorData();
		if (!is_passing_error((*why_not)->sqlerrcode))
			PG_RE_THROW();
		FlushErrorState();
	}
	PG_END_TRY();
	MemoryContextSwitchTo(caller_context);
	MemoryContextDelete(call_context);	/* closes the connection, however it ended */
	return done;
}
