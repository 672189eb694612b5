/*
 * admission.c
 *	  quorum.request_membership(): the leader's half of a join.
 *
 * Runs in a backend of the leader that the joining instance has connected to.  Must never add a member that the leader cannot reach, or that
 * is not the instance which asks: a member that nobody reaches would be missing at each vote.
 *
 * Invariants
 *	 1. Checks and proposal are under lock_membership(), so two joins do not take the same name.  (The consensus worker checks once more.)
 *	 2. A member that does not vote gives way to a new one of its name and conninfo: the instance there belongs to no cluster, as it was interrupted before
 *		it wrote its identity, or has been made anew.  It gets a number of its own: the log may hold transactions of the old one, and the others remember
 *		its journal.
 *	 3. So does a voter, whose server has been rebuilt.  It is removed first, as by quorum.remove_node(), and its successor begins as a learner.  So no
 *		node ever votes under a number whose promises it has lost.
 *
 * Locks: see membership.c.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "utils/builtins.h"

#include "api/cluster/leadership.h"
#include "api/cluster/membership.h"
#include "api/cluster/removal.h"
#include "base/catalog/adoption_state.h"
#include "base/node/log_format.h"
#include "base/node/member_config.h"
#include "base/node/shmem.h"
#include "base/util/compat.h"
#include "base/util/conninfo.h"
#include "log/entries/chosen_log.h"
#include "schema/databases/database_stage.h"
#include "transaction/capture/capture.h"
#include "transaction/remote/node_check.h"
#include "transaction/remote/peer_address.h"
#include "transaction/remote/same_values.h"
#include "transaction/sessions/may_write.h"

PG_FUNCTION_INFO_V1(quorum_request_membership);
PG_FUNCTION_INFO_V1(quorum_request_witness);

/* The member that gives way to it, once the instance is known to belong to nobody; 0: none.  Names and addresses that are somebody else's are refused. */
static uint32
find_predecessor(const NodeStatus *status, const char *node_name, const char *conninfo)
{
	for (int i = 0; i < status->member_count; i++)
	{
		const MemberState *member = &status->members[i];
		bool		same_name = strcmp(member->node_name, node_name) == 0;
		bool		same_conninfo = strcmp(conninfo_for_display(member->conninfo), conninfo_for_display(conninfo)) == 0;

		if (same_name && same_conninfo && member->node_id != status->leader_id)
			return member->node_id;
		if (same_name)
			ereport(ERROR,
					(errcode(ERRCODE_DUPLICATE_OBJECT),
					 errmsg("the cluster already has a node named \"%s\"", node_name),
					 errdetail("The existing node has the conninfo \"%s\".", conninfo_for_display(member->conninfo)),
					 errhint("Choose another name. To replace that node, give the same conninfo, or call "
							 "quorum.remove_node() first.")));
		if (same_conninfo)
			ereport(ERROR,
					(errcode(ERRCODE_DUPLICATE_OBJECT),
					 errmsg("conninfo is already used by node \"%s\"", member->node_name),
					 errhint("Give the host and port at which the joining node itself is reached.")));
	}
	if (status->member_count >= QUORUM_MAX_MEMBERS)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("the cluster is full"),
				 errdetail("The cluster has the maximum of %d members.", status->member_count)));
	return 0;
}

/*
 * Tried from here, the leader: does the conninfo lead to the instance that asks, may we talk to it as a peer, and does its build understand the log?
 * Release 1.0 lacks the setting, and is refused like any other that is too old.
 */
static void
check_joiner(const char *node_name, const char *conninfo, const char *instance_id, int *log_format)
{
	static const char status_query[] =
		"SELECT node_name, pg_catalog.current_setting('quorum.newest_log_format', true) FROM quorum.status";
	char	   *target = psprintf("the joining node \"%s\"", node_name);
	PeerConnection *peer = peer_connect(conninfo, NULL, target, NULL);
	PeerResult *status;
	const char *newest;

	peer_send_ahead(peer, status_query, 0, NULL);
	check_same_values_ahead(peer);
	check_is_instance(peer, target, instance_id);
	status = peer_query(peer, status_query, 0, NULL);
	check_same_values(peer, target, true);
	peer_close(peer);
	if (status->row_count != 1 || status->rows[0][0] != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("%s is already a member of a cluster", target)));
	newest = status->rows[0][1];
	*log_format = newest != NULL ? atoi(newest) : LOG_FORMAT_RELEASED;
	if (*log_format < log_format_in_force())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("%s runs an older build of pg_quorum than the cluster needs", target),
				 errdetail("The cluster's log has format %d; that build understands formats up to %d.", log_format_in_force(), *log_format),
				 errhint("Install the version that the members run, and restart its server.")));
}

/* Reads the configuration at that index, which was just chosen, and finds the member in it. */
static uint32
read_config(uint64 index, const char *node_name, bytea **config_bytes)
{
	MemberConfig *config = palloc(sizeof(MemberConfig));
	LogItem		item;
	char	   *payload;

	chosen_log_read_item(index, &item);
	payload = chosen_log_read_payload(&item);
	if (item.verdict != LOG_VERDICT_CONFIG || !member_config_decode(config, payload, item.length))
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("log index " UINT64_FORMAT " does not hold a configuration", index)));
	*config_bytes = (bytea *) palloc(VARHDRSZ + item.length);
	SET_VARSIZE(*config_bytes, VARHDRSZ + item.length);
	memcpy(VARDATA(*config_bytes), payload, item.length);
	for (int i = 0; i < config->member_count; i++)
		if (strcmp(config->members[i].node_name, node_name) == 0)
			return config->members[i].node_id;
	ereport(ERROR,
			(errcode(ERRCODE_INTERNAL_ERROR),
			 errmsg("node \"%s\" is not among the members at log index " UINT64_FORMAT, node_name, index)));
}

static Datum
make_answer(FunctionCallInfo fcinfo, uint64 cluster_id, uint32 node_id, uint64 config_slot, bytea *config)
{
	TupleDesc	row_type;
	Datum		values[4];
	bool		nulls[4] = {false, false, false, false};

	if (get_call_result_type(fcinfo, NULL, &row_type) != TYPEFUNC_COMPOSITE)
		elog(ERROR, "return type must be a row type");
	values[0] = CStringGetTextDatum(psprintf(UINT64_FORMAT, cluster_id));
	values[1] = Int32GetDatum((int32) node_id);
	values[2] = Int64GetDatum((int64) config_slot);
	values[3] = PointerGetDatum(config);
	return HeapTupleGetDatum(heap_form_tuple(BlessTupleDesc(row_type), values, nulls));
}

pg_noreturn static void
report_another_came_first(const char *node_name, const char *conninfo)
{
	NodeStatus	status;

	shmem_get_status(&status);
	(void) find_predecessor(&status, node_name, conninfo);
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("could not take in node \"%s\": another change of the members came first", node_name),
			 errdetail("The other membership change is at log index " UINT64_FORMAT ".", status.config_index),
			 errhint("Retry.")));
}

static uint64
propose_joiner(const char *node_name, const char *conninfo, bool as_voter, bool is_witness, uint32 predecessor_id, int log_format)
{
	uint64		config_slot;
	MemberChange change = {.kind = MEMBER_ADD, .as_voter = as_voter, .is_witness = is_witness, .node_id = predecessor_id, .log_format = log_format};

	strlcpy(change.node_name, node_name, sizeof(change.node_name));
	strlcpy(change.conninfo, conninfo, sizeof(change.conninfo));
	config_slot = gate_propose_member_change(&change);
	if (config_slot == 0)
		report_another_came_first(node_name, conninfo);
	return config_slot;
}

static Datum
take_in(FunctionCallInfo fcinfo, bool as_voter, bool is_witness)
{
	char	   *node_name = text_to_cstring(PG_GETARG_TEXT_PP(0));
	char	   *conninfo = text_to_cstring(PG_GETARG_TEXT_PP(1));
	char	   *instance_id = text_to_cstring(PG_GETARG_TEXT_PP(2));
	NodeIdentity identity;
	NodeStatus	status;
	uint32		predecessor_id;
	uint64		config_slot;
	uint32		node_id;
	int			log_format;
	bytea	   *config;

	require_membership(&identity);
	gate_check_may_write();
	require_leadership();
	check_node_name(node_name);
	check_conninfo(conninfo, "conninfo");
	peer_address_check_new(conninfo);
	adoption_refuse_join_if_unfinished();
	databases_refuse_join_while_adopting();
	lock_membership();

	shmem_get_status(&status);
	predecessor_id = find_predecessor(&status, node_name, conninfo);
	check_joiner(node_name, conninfo, instance_id, &log_format);
	if (predecessor_id != 0 && status_member(&status, predecessor_id)->is_voter)
		(void) removal_carry_out(predecessor_id);
	config_slot = propose_joiner(node_name, conninfo, as_voter, is_witness, predecessor_id, log_format);
	node_id = read_config(config_slot, node_name, &config);
	return make_answer(fcinfo, identity.cluster_id, node_id, config_slot, config);
}

Datum
quorum_request_membership(PG_FUNCTION_ARGS)
{
	PG_RETURN_DATUM(take_in(fcinfo, PG_GETARG_BOOL(3), false));
}

Datum
quorum_request_witness(PG_FUNCTION_ARGS)
{
	PG_RETURN_DATUM(take_in(fcinfo, PG_NARGS() < 4 || PG_GETARG_BOOL(3), true));
}
