/*
 * link_trial.c
 *	  Finds out by a fresh login whether this node could open a link to a member.
 *
 * An established link outlives its password, certificate and line in pg_hba.conf, so it says
 * nothing about the next one.  The trial uses an ordinary connection, because it must never take
 * the walsender slot of a real link.
 *
 * Process: any with a database connection, so never the consensus worker.  Locks: none.
 */
#include "postgres.h"

#include "fmgr.h"
#include "utils/builtins.h"

#include "base/node/shmem.h"
#include "base/util/wait.h"
#include "transaction/remote/leader_request.h"
#include "transaction/remote/link_trial.h"
#include "transaction/remote/node_check.h"

#define BUSY_TIMEOUT_MS 2000
#define BUSY_RETRY_MS 200

PG_FUNCTION_INFO_V1(quorum_try_link);

static const char identity_query[] = "SELECT FROM quorum.status WHERE coalesce(node_name, '') = $1";

void
link_check_ahead(PeerConnection *peer, const char *node_name)
{
	check_is_quorum_node_ahead(peer, "quorum_peer");
	peer_send_ahead(peer, identity_query, 1, &node_name);
}

static void
check_identity(PeerConnection *peer, const char *target, const char *node_name)
{
	check_is_quorum_node(peer, target, "quorum_peer");
	if (peer_query(peer, identity_query, 1, &node_name)->row_count == 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("the server at that address is not %s", target)));
}

/* The errors come from the other server, so there is nothing to roll back here. */
ErrorData *
link_check(PeerConnection *peer, const char *target, const char *node_name)
{
	MemoryContext context = CurrentMemoryContext;
	ErrorData  *volatile error = NULL;

	peer_set_query_timeout(peer, LINK_TRIAL_TIMEOUT_MS);
	PG_TRY();
	{
		check_identity(peer, target, node_name);
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		error = CopyErrorData();
		if (error->sqlerrcode == ERRCODE_QUERY_CANCELED ||
			ERRCODE_TO_CATEGORY(error->sqlerrcode) == ERRCODE_TRANSACTION_ROLLBACK)
			PG_RE_THROW();		/* an interrupt of this process */
		FlushErrorState();
	}
	PG_END_TRY();
	peer_set_query_timeout(peer, PEER_QUERY_TIMEOUT_MS);
	return error;
}

LinkTrial
link_try(const char *conninfo, const char *node_name)
{
	const char *target = node_name[0] != '\0' ? psprintf("node \"%s\"", node_name) : "the joining node";
	PeerConnection *peer;
	ErrorData  *error;
	LinkTrial	trial = {0};

	trial.result = peer_try_connect(conninfo, target, LINK_TRIAL_TIMEOUT_MS, &peer, &trial.why_not);
	if (trial.result != LOGIN_WORKS)
		return trial;
	link_check_ahead(peer, node_name);
	error = link_check(peer, target, node_name);
	if (error == NULL)
		trial.password = peer_password(peer);
	peer_close(peer);
	if (error != NULL)
	{
		trial.result = is_passing_error(error->sqlerrcode) ? LOGIN_BUSY : LOGIN_FAILS;
		trial.why_not = error->message;
	}
	return trial;
}

LinkTrial
link_try_with_retries(const char *conninfo, const char *node_name)
{
	Deadline	deadline = deadline_in_ms(BUSY_TIMEOUT_MS);
	LinkTrial	trial = link_try(conninfo, node_name);

	while (trial.result == LOGIN_BUSY && wait_until(deadline, BUSY_RETRY_MS, WAIT_OTHER_NODE))
		trial = link_try(conninfo, node_name);
	return trial;
}

void
link_report_busy(int elevel, const char *node_name, const char *why)
{
	ereport(elevel,
			(errcode(ERRCODE_TOO_MANY_CONNECTIONS),
			 errmsg("could not try the connection string, because node \"%s\" accepts no "
					"connection now", node_name),
			 errdetail_internal("%s", why),
			 errhint("Try again when that node has a free connection.")));
}

static bool
is_linked_to(const char *node_name)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	const MemberState *member;

	shmem_get_status(status);
	member = status_member_by_name(status, node_name);
	return member != NULL && member->link.state == LINK_UP;
}

/*
 * For quorum_peer, which is trusted like a superuser.  The node that asks has checked whether its
 * own caller may use these options.
 */
Datum
quorum_try_link(PG_FUNCTION_ARGS)
{
	char	   *node_name = text_to_cstring(PG_GETARG_TEXT_PP(0));
	LinkTrial	trial;

	require_shared_state();
	trial = link_try_with_retries(text_to_cstring(PG_GETARG_TEXT_PP(1)), node_name);

	/* Without a link that could be lost, alter_node() only warns. */
	if (trial.result == LOGIN_BUSY && is_linked_to(node_name))
		link_report_busy(ERROR, node_name, trial.why_not);
	if (trial.result == LOGIN_WORKS)
		PG_RETURN_NULL();
	PG_RETURN_TEXT_P(cstring_to_text(trial.why_not));
}
