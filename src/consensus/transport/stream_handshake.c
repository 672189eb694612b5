/*
 * stream_handshake.c
 *	  Is the node that opens a link let in?  Process: stream backend.
 *
 * Nothing that the other end says is trusted before it is checked here: it is a connection like any other.  What is refused for good has an SQLSTATE of its own
 * (transport.h), so that the other end knows what it means.
 *
 * Must never let a node in that has forgotten what it promised, nor conclude anything from node ids of another generation of the cluster.
 *
 * Locks: QuorumShmem->lock, shortly.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/builtins.h"

#include "base/catalog/extension_version.h"
#include "base/node/acceptor_mark.h"
#include "base/node/log_format.h"
#include "base/node/shmem.h"
#include "consensus/transport/stream_handshake.h"
#include "consensus/transport/transport.h"
#include "ipc/status/known_nodes.h"
#include "ipc/status/node_problems.h"

static uint64
parse_uint64(const char *text, int base, const char *argument_name)
{
	char	   *end;
	uint64		value;

	errno = 0;
	value = strtou64(text, &end, base);
	if (errno != 0 || end == text || *end != '\0' || text[0] == '-')
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid value for argument %s of quorum.peer_stream: \"%s\"", argument_name, text)));
	return value;
}

/* Journal incarnation and nonce of the start in hexadecimal, position that the journal was recovered up to. */
static void
parse_claim(const char *text, AcceptorClaim *claim)
{
	unsigned long long journal_incarnation;
	unsigned long long start_nonce;
	unsigned long long recovered_position;
	int			length = 0;

	if (sscanf(text, "%16llx:%16llx:%20llu%n", &journal_incarnation, &start_nonce, &recovered_position, &length) != 3 ||
		text[length] != '\0')
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid value for argument %s of quorum.peer_stream: \"%s\"", "journal", text)));
	claim->journal_incarnation = journal_incarnation;
	claim->start_nonce = start_nonce;
	claim->recovered_position = recovered_position;
}

void
handshake_read(FunctionCallInfo fcinfo, StreamHandshake *said)
{
	/* First, because release 1.0 ends with offers that lack the last arguments. */
	if (!PG_ARGISNULL(0) && !PG_ARGISNULL(3) && PG_GETARG_INT32(0) < TRANSPORT_OLDEST_VERSION)
		ereport(ERROR,
				(errcode(ERRCODE_PROTOCOL_VIOLATION),
				 errmsg("node \"%s\" runs a release of pg_quorum before %s",
						text_to_cstring(PG_GETARG_TEXT_PP(3)), PREVIOUS_RELEASE),
				 errdetail("This node links only with release %s or later.", PREVIOUS_RELEASE),
				 errhint("Stop that node, install the release that this node runs, and start it again.")));
	for (int i = 0; i < 8; i++)
	{
		if (PG_ARGISNULL(i))
			ereport(ERROR,
					(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
					 errmsg("arguments of quorum.peer_stream must not be null")));
	}
	said->protocol_version = PG_GETARG_INT32(0);
	said->cluster_id = parse_uint64(text_to_cstring(PG_GETARG_TEXT_PP(1)), 16, "cluster_id");
	said->from_node_id = (uint32) PG_GETARG_INT32(2);
	strlcpy(said->from_node_name, text_to_cstring(PG_GETARG_TEXT_PP(3)), NAMEDATALEN);
	said->to_node_id = (uint32) PG_GETARG_INT32(4);
	said->incarnation = parse_uint64(text_to_cstring(PG_GETARG_TEXT_PP(5)), 10, "incarnation");
	parse_claim(text_to_cstring(PG_GETARG_TEXT_PP(6)), &said->claim);
	said->claim.node_id = said->from_node_id;
	said->claim.start_count = said->incarnation;
	if (!generation_from_text(&said->cluster_generation, text_to_cstring(PG_GETARG_TEXT_PP(7))))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid value for argument %s of quorum.peer_stream", "generation")));
}

/* Returns NULL unless this node has lost durable state. */
static char *
describe_lost_state(void)
{
	NodeProblems problems;

	node_problems_get(&problems);
	if ((problems.kinds & PROBLEM_BIT(PROBLEM_LOST_STATE)) == 0)
		return NULL;
	return psprintf(LOST_STATE_PREFIX "%s", problems.details[PROBLEM_LOST_STATE]);
}

int
handshake_errdetail_of_worker(void)
{
	char	   *why = describe_lost_state();

	if (why == NULL)
		why = shmem_last_error();
	return why[0] != '\0' ? errdetail_internal("%s", why) : 0;
}

/* The extension's privileges say the same; this holds if somebody granted EXECUTE too widely. */
static void
check_role(void)
{
	Oid			role = get_role_oid("quorum_peer", true);

	if (!superuser() && (!OidIsValid(role) || !is_member_of_role(GetUserId(), role)))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied to open a peer stream"),
				 errdetail("Role \"%s\" is not a member of role \"quorum_peer\".", GetUserNameFromId(GetUserId(), false)),
				 errhint("Use GRANT quorum_peer TO the role that the members' connection strings name.")));
}

static void
report_apart(const StreamHandshake *said, const NodeIdentity *identity)
{
	ereport(ERROR,
			(errcode(TRANSPORT_SQLSTATE_OTHER_GENERATION),
			 errmsg("nodes \"%s\" and \"%s\" belong to different continuations of the cluster", said->from_node_name, identity->node_name),
			 errdetail("quorum.force_new_cluster() was called on a removed node, or on both sides, which created two clusters."),
			 errhint("Choose the cluster to keep, and call quorum.leave_cluster(force => true) on the nodes of the other.")));
}

/* The consensus worker decides whether this node was left behind, and knows that for good before it is said. */
static void
hear_successor(const StreamHandshake *said, const NodeIdentity *identity)
{
	ClusterGeneration known;

	if (generation_file_read(GENERATION_SUCCESSOR_FILE, &known) != GENERATION_FILE_ABSENT)
		ereport(ERROR,
				(errcode(TRANSPORT_SQLSTATE_OTHER_GENERATION),
				 errmsg("node \"%s\" was left behind, and knows it now", identity->node_name),
				 errdetail_internal("%s", generation_explain(&identity->generation, &said->cluster_generation))));
	if (!shmem_claim_successor(&said->cluster_generation, &identity->generation))
		report_apart(said, identity);
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("node \"%s\" finds out whether it was left behind", identity->node_name)));
}

/* Before anything is concluded from node ids: they mean nothing beyond a border of generations. */
static void
check_generation(const StreamHandshake *said, const NodeIdentity *identity)
{
	char		text[GENERATION_TEXT_BYTES];

	switch (generation_compare(&said->cluster_generation, &identity->generation))
	{
		case GENERATION_SAME:
			return;
		case GENERATION_OLDER:
			generation_to_text(&identity->generation, text);
			ereport(ERROR,
					(errcode(TRANSPORT_SQLSTATE_LEFT_BEHIND),
					 errmsg_internal("%s", generation_explain(&said->cluster_generation, &identity->generation)),
					 err_generic_string(PG_DIAG_CONSTRAINT_NAME, text)));
			break;
		case GENERATION_NEWER:
			hear_successor(said, identity);
			break;
		case GENERATION_APART:
			report_apart(said, identity);
			break;
	}
}

/*
 * Asked once more when a worker has taken the stream up, which may be another one than that whose identity was checked before: started anew, and then of
 * a new generation, or of another node, if this instance has left and joined again.  A worker publishes who it is before it attaches, and the sender sends
 * nothing before the CopyBothResponse.
 */
void
handshake_check_identities(const StreamHandshake *said)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	NodeIdentity *identity = palloc(sizeof(NodeIdentity));

	shmem_get_status(status);
	shmem_get_identity(identity);

	/* A worker that has not read its journal yet has published who it is, for the apply worker, but knows no generation (recovery.c). */
	if (identity->node_id == 0 || identity->incarnation == 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this instance is not a member of a cluster, or its consensus worker is starting"),
				 handshake_errdetail_of_worker()));
	if (said->cluster_id != identity->cluster_id)
		ereport(ERROR,
				(errcode(ERRCODE_PROTOCOL_VIOLATION),
				 errmsg("peer stream for another cluster"),
				 errdetail("Node \"%s\" belongs to cluster %016llx, this node (\"%s\") to cluster %016llx.",
						   said->from_node_name, (unsigned long long) said->cluster_id,
						   identity->node_name, (unsigned long long) identity->cluster_id),
				 errhint("Check the connection strings of the members.")));
	if (said->to_node_id != identity->node_id || said->from_node_id == identity->node_id)
		ereport(ERROR,
				(errcode(ERRCODE_PROTOCOL_VIOLATION),
				 errmsg("peer stream from node %u to node %u has reached node %u",
						said->from_node_id, said->to_node_id, identity->node_id),
				 errhint("Check the connection strings of the members.")));
	if (said->from_node_id == 0)
		ereport(ERROR,
				(errcode(ERRCODE_PROTOCOL_VIOLATION),
				 errmsg("peer stream of a node without a number")));
	check_generation(said, identity);

	/* A node that is not known here yet may be the very leader that is to teach this one, so it is let in. */
	if (node_was_removed(status, said->from_node_id))
		ereport(ERROR,
				(errcode(TRANSPORT_SQLSTATE_REMOVED),
				 errmsg("node \"%s\" with id %u was removed from the cluster", said->from_node_name, said->from_node_id),
				 errhint("A node that was removed has to join again as a new one.")));
	pfree(status);
	pfree(identity);
}

/* Whoever has forgotten what it promised must not vote; its consensus worker stops when it reads this. */
static void
check_memory(const StreamHandshake *said)
{
	AcceptorMark mark;
	AcceptorVerdict verdict;

	verdict = acceptor_mark_admit(&said->claim, &mark);
	if (verdict == ACCEPTOR_NOT_YET_KNOWN)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the consensus worker of this node is starting"),
				 handshake_errdetail_of_worker()));
	if (verdict != ACCEPTOR_REMEMBERS)
		ereport(ERROR,
				(errcode(TRANSPORT_SQLSTATE_FORGOTTEN),
				 errmsg("node \"%s\" has lost durable state, and is refused as a member", said->from_node_name),
				 errdetail_internal("%s", acceptor_verdict_detail(verdict, &mark, &said->claim)),
				 errhint("Remove that node and join it again as a new node.")));
}

/* It would stop at the first entry that it does not understand. */
static void
check_log_format(const StreamHandshake *said)
{
	int			log_format = log_format_in_force();

	if (TRANSPORT_LOG_FORMAT(said->protocol_version) < log_format)
		ereport(ERROR,
				(errcode(TRANSPORT_SQLSTATE_OUTDATED),
				 errmsg("node \"%s\" runs an older build, which does not understand format %d of the cluster's log", said->from_node_name, log_format),
				 errdetail("The log of this cluster has format %d, and that build of pg_quorum understands formats up to %d.",
						   log_format, TRANSPORT_LOG_FORMAT(said->protocol_version)),
				 errhint("Upgrade pg_quorum on that node.")));
}

void
handshake_check(const StreamHandshake *said)
{
	check_role();
	if (QuorumShmem == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("pg_quorum is not loaded"),
				 errhint("Add pg_quorum to shared_preload_libraries and restart the server.")));
	if (said->protocol_version > TRANSPORT_NEWEST_VERSION)
		ereport(ERROR,
				(errcode(ERRCODE_PROTOCOL_VIOLATION),
				 errmsg("node \"%s\" offers version %d of the peer protocol, this node speaks versions %d to %d",
						said->from_node_name, said->protocol_version, TRANSPORT_OLDEST_VERSION, TRANSPORT_NEWEST_VERSION),
				 errhint("A newer build offers an older version next. Otherwise upgrade this node.")));
	handshake_check_identities(said);
	check_log_format(said);
	check_memory(said);

	/* The worker of such a node takes up no stream, which would look like a server that hangs. */
	if (describe_lost_state() != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node takes no part in the consensus"),
				 handshake_errdetail_of_worker()));
}
