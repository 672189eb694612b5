/*
 * views.c
 *	  The functions beneath quorum.status, quorum.conflicts and quorum.log.  quorum.nodes and the statistics have files of their own.
 *
 * Runs in client backends.  Must never wait for anything that the state of the cluster could delay: these views are what one looks at
 * when nothing works.  So they read shared memory, and the log's files, and nothing else.
 *
 * Invariant: what is shown of one node in one row was true at one moment, as far as it stands in NodeStatus (copied whole).
 *
 * Locks: QuorumShmem->lock, shared, for a copy.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rls.h"
#include "utils/timestamp.h"
#include "utils/tuplestore.h"

#include "api/cluster/set_writes.h"
#include "api/views/view_row.h"
#include "base/node/log_format.h"
#include "base/node/member_config.h"
#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "ipc/apply/resync_state.h"
#include "ipc/flow/flow_control.h"
#include "ipc/proposals/leader_term.h"
#include "ipc/proposals/proposal_queue.h"
#include "ipc/proposals/turn.h"
#include "ipc/status/failover_watch.h"
#include "ipc/status/known_nodes.h"
#include "ipc/status/tolerance.h"
#include "log/entries/chosen_log.h"
#include "transaction/capture/effects/xid_floor.h"
#include "transaction/remote/leader_request.h"
#include "transaction/remote/node_check.h"
#include "transaction/sessions/conflicts.h"

PG_FUNCTION_INFO_V1(quorum_node_status_1_5);
PG_FUNCTION_INFO_V1(quorum_log_entries);
PG_FUNCTION_INFO_V1(quorum_last_conflicts);

/* ---- quorum.status ---- */

static void
put_member_status(RowBuilder *row, const NodeIdentity *identity, const NodeStatus *status, Tolerance tolerance)
{
	const MemberState *leader = status_member(status, status->leader_id);

	put_text(row, identity->node_name);
	put_text(row, role_name(status->role));
	put_text(row, leader ? leader->node_name : NULL);
	put_text(row, status->ballot_round == 0 ? NULL
			 : psprintf(UINT64_FORMAT ".%u", status->ballot_round, status->ballot_node_id));
	put(row, BoolGetDatum(tolerance.has_quorum));
	put(row, Int32GetDatum(status->voter_count));
	put(row, Int32GetDatum(tolerance.voters_reachable));
	put(row, Int32GetDatum(status->quorum_size));
	put_uint64(row, turn_chosen_index());
	if (turn_is_initialised())
		put_uint64(row, turn_applied_index());
	else
		put_null(row);
}

static Tolerance
put_role_and_progress(RowBuilder *row)
{
	Tolerance	tolerance;
	NodeIdentity identity;
	NodeStatus *status = palloc(sizeof(NodeStatus));
	char		last_error[sizeof(QuorumShmem->last_error)];

	require_shared_state();
	own_last_error(last_error, sizeof(last_error));
	shmem_get_identity(&identity);
	shmem_get_status(status);
	tolerance = tolerance_of(status);
	if (identity.node_id != 0)
		put_member_status(row, &identity, status, tolerance);
	else
	{
		put_null(row);
		put_text(row, role_name(NODE_STOPPED));
		put_null(row);
		put_null(row);
		put(row, BoolGetDatum(false));
		while (row->count < 10)
			put_null(row);
	}
	put_foreign_text(row, last_error);
	return tolerance;
}

/* 0: there is one, or this instance is in no cluster. */
static TimestampTz
no_quorum_since(Tolerance tolerance)
{
	if (shmem_node_id() == 0 || tolerance.has_quorum)
		return 0;
	return QuorumShmem->no_quorum_since != 0 ? QuorumShmem->no_quorum_since : workers_since();
}

static void
put_log_mode(RowBuilder *row)
{
	if (node_has_started())
	{
		put(row, Int32GetDatum(log_format_in_force()));
		put_text(row, writes_mode_name((WritesMode) pg_atomic_read_u32(&LeaderTermShmem->writes)));
	}
	else
	{
		put_null(row);
		put_null(row);
	}
}

static void
put_flow_control(RowBuilder *row)
{
	char		node_name[NAMEDATALEN];
	double		rate;
	uint32		node_id;

	if (!flow_control_is_active(&rate, &node_id))
	{
		put_null(row);
		put_null(row);
		return;
	}
	shmem_member_name(node_id, node_name, sizeof(node_name));
	put_text(row, node_name);
	if (rate == 0)
		put_null(row);
	else
		put_uint64(row, (uint64) rate);
}

Datum
quorum_node_status_1_5(PG_FUNCTION_ARGS)
{
	RowBuilder	row = {0};
	Tolerance	tolerance = put_role_and_progress(&row);

	put_log_mode(&row);
	put_time(&row, no_quorum_since(tolerance));
	put_time(&row, QuorumShmem->consensus_seen_at);
	put_foreign_text(&row, resync_state_text());
	put_text(&row, failover_problem());
	put_uint64(&row, xid_floor_lag());
	put_flow_control(&row);
	if (shmem_node_id() != 0)
		put(&row, Int32GetDatum(tolerance.failures_tolerated));
	else
		put_null(&row);
	return row_datum(fcinfo, &row);
}

/* ---- quorum.conflicts ---- */

/* The key was shown to whoever lost; who reads the list now may be somebody else. */
static bool
may_read(const Conflict *conflict)
{
	Oid			schema = get_namespace_oid(conflict->schema_name, true);
	Oid			relid = OidIsValid(schema) ? get_relname_relid(conflict->table_name, schema) : InvalidOid;

	return OidIsValid(relid) && pg_class_aclcheck(relid, GetUserId(), ACL_SELECT) == ACLCHECK_OK &&
		check_enable_rls(relid, InvalidOid, true) != RLS_ENABLED;
}

Datum
quorum_last_conflicts(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	Conflict   *conflicts = palloc(CONFLICTS_KEPT * sizeof(Conflict));
	int			count;

	require_shared_state();
	InitMaterializedSRF(fcinfo, 0);
	count = conflicts_get(conflicts);
	for (int i = 0; i < count; i++)
	{
		RowBuilder	row = {0};

		put(&row, TimestampTzGetDatum(conflicts[i].occurred_at));
		put_text(&row, conflicts[i].schema_name);
		put_text(&row, conflicts[i].table_name);
		put_text(&row, may_read(&conflicts[i]) ? conflicts[i].key : "");
		if (conflicts[i].log_index != 0)
			put_uint64(&row, conflicts[i].log_index);
		else
			put_null(&row);
		put_text(&row, conflicts[i].winner_node);
		put_uint64(&row, conflicts[i].winner_index);
		tuplestore_putvalues(result->setResult, result->setDesc, row.values, row.nulls);
	}
	return (Datum) 0;
}

/* ---- quorum.log ---- */

static const char *
verdict_name(LogVerdict verdict)
{
	switch (verdict)
	{
		case LOG_VERDICT_APPLY:
			return "applied";
		case LOG_VERDICT_REJECTED:
			return "rejected";
		case LOG_VERDICT_DUPLICATE:
			return "duplicate";
		case LOG_VERDICT_PIECE:
			return "piece";
		case LOG_VERDICT_NONE:
		case LOG_VERDICT_NOOP:
		case LOG_VERDICT_CONFIG:
			break;
	}
	return "none";
}

/* Is it the configuration with which quorum.force_new_cluster() began a generation? */
static bool
begins_generation(uint64 index, const LogItem *item)
{
	char	   *bytes = chosen_log_read_payload(item);
	MemberConfig *config = palloc(sizeof(MemberConfig));
	const GenerationEntry *entry = NULL;
	bool		begins;

	if (member_config_decode(config, bytes, item->length))
		entry = generation_entry(&config->generation, config->generation.number);
	begins = entry != NULL && entry->slot == index;
	pfree(config);
	pfree(bytes);
	return begins;
}

/* The numbers are those of PaxosValueKind; a layer that knows the core wrote them. */
static const char *
kind_name(uint64 index, const LogItem *item)
{
	static const char *const names[] = {"no-op", "transaction", "configuration"};

	if (item->verdict == LOG_VERDICT_CONFIG && begins_generation(index, item))
		return "new cluster";
	return item->value_kind < lengthof(names) ? names[item->value_kind] : "unknown";
}

static void
put_log_item(RowBuilder *row, uint64 index, const LogItem *item, const NodeStatus *status)
{
	const MemberState *origin = status_member(status, item->origin);

	put_uint64(row, index);
	/* A member that has left has no name here any more, but still its number. */
	put_text(row, item->origin == 0 ? NULL : origin ? origin->node_name : psprintf("node %u", item->origin));
	put_uint64(row, item->incarnation);
	put_uint64(row, item->sequence);
	put_text(row, kind_name(index, item));
	put_text(row, verdict_name(item->verdict));
	put_uint64(row, item->length);
	if (item->verdict == LOG_VERDICT_REJECTED)
		put_uint64(row, item->conflict_index);
	else
		put_null(row);
}

Datum
quorum_log_entries(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	NodeStatus *status = palloc(sizeof(NodeStatus));
	int64		first_index = PG_ARGISNULL(0) ? 1 : PG_GETARG_INT64(0);
	int64		last_index = PG_ARGISNULL(1) ? PG_INT64_MAX : PG_GETARG_INT64(1);

	require_shared_state();
	InitMaterializedSRF(fcinfo, 0);
	shmem_get_status(status);
	first_index = Max(first_index, (int64) chosen_log_first_held());
	last_index = Min(last_index, (int64) turn_chosen_index());
	turn_note_told((uint64) Max(last_index, 0));
	for (int64 index = first_index; index <= last_index; index++)
	{
		RowBuilder	row = {0};
		LogItem		item;

		CHECK_FOR_INTERRUPTS();
		if (!chosen_log_try_read_item((uint64) index, &item))
			continue;			/* trimmed since */
		put_log_item(&row, (uint64) index, &item, status);
		tuplestore_putvalues(result->setResult, result->setDesc, row.values, row.nulls);
		for (int column = 0; column < row.count; column++)
			if (!row.nulls[column] && !TupleDescAttr(result->setDesc, column)->attbyval)
				pfree(DatumGetPointer(row.values[column]));
	}
	return (Datum) 0;
}
