/*
 * unwritten_rows.c
 *	  Rows that a statement has locked in order to write them, and then did not: they are certified as locked.  Process: client backend.
 *
 * A row stays locked until the end of the transaction, and nothing is captured, if the condition of ON CONFLICT DO UPDATE … WHERE is false, if a
 * BEFORE ROW trigger returns NULL, if the newest version of the row, that was waited for, no longer qualifies, or if another row of a join could
 * not be locked.  The first is seen where it happens: the condition is replaced in the executor's state by one that calls the original.
 * So is the row that ON CONFLICT DO SELECT FOR … locks, whatever the condition says.
 * The others are seen when the node that locks asks for its next row, and has not written, or not returned, the last one.
 * The rows that it is fed with are also shown to row_waits.c, before they are locked.
 *
 * Must never change what the statement does.
 *
 * Locks: none of its own; the tables are open.
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/multixact.h"
#include "access/relation.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "executor/execPartition.h"
#include "executor/executor.h"
#include "lib/ilist.h"
#include "nodes/execnodes.h"
#include "storage/bufmgr.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/util/compat.h"
#include "base/util/compat_query.h"
#include "transaction/capture/keys/row_keys.h"
#include "transaction/capture/keys/row_waits.h"
#include "transaction/capture/keys/unwritten_rows.h"

static const ReplicatedTable *
active_table(Relation relation)
{
	const ReplicatedTable *table = replicated_table_by_relid(RelationGetRelid(relation));

	return table != NULL && table->state == REPLICATED_TABLE_ACTIVE ? table : NULL;
}

/* ---- which version is locked ---- */

static bool
is_own_multixact(MultiXactId multixact, bool locks_only)
{
	MultiXactMember *members;
	int			count = GetMultiXactIdMembers(multixact, &members, false, locks_only);
	bool		is_own = false;

	for (int i = 0; i < count; i++)
		is_own = is_own || TransactionIdIsCurrentTransactionId(members[i].xid);
	if (count > 0)
		pfree(members);
	return is_own;
}

static bool
is_locked_by_me(const HeapTupleHeaderData *header)
{
	if ((header->t_infomask & HEAP_XMAX_INVALID) != 0)
		return false;
	if ((header->t_infomask & HEAP_XMAX_IS_MULTI) != 0)
		return is_own_multixact(HeapTupleHeaderGetRawXmax(header), HEAP_XMAX_IS_LOCKED_ONLY(header->t_infomask));
	return TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetRawXmax(header));
}

/* The header of a version, if it is what `creator` made (or, for the first one, whoever). */
static bool
read_header(Relation relation, ItemPointer row, TransactionId creator, HeapTupleHeaderData *header)
{
	HeapTupleData tuple = {.t_self = *row};
	Buffer		buffer;

	if (!heap_fetch(relation, SnapshotAny, &tuple, &buffer, false))
		return false;
	LockBuffer(buffer, BUFFER_LOCK_SHARE);
	memcpy(header, tuple.t_data, SizeofHeapTupleHeader);
	LockBuffer(buffer, BUFFER_LOCK_UNLOCK);
	ReleaseBuffer(buffer);
	return !TransactionIdIsValid(creator) || TransactionIdEquals(HeapTupleHeaderGetXmin(header), creator);
}

/*
 * The version that this transaction has locked: that of the row, or a newer one, maybe with another key, that its writer was waited for.  False:
 * none, since the row is gone.  To certify that would reject whoever waited for a deletion if somebody inserts the key anew.
 */
static bool
find_locked_version(Relation relation, ItemPointer row)
{
	TransactionId creator = InvalidTransactionId;
	HeapTupleHeaderData header;

	if (relation->rd_tableam != GetHeapamTableAmRoutine())
		return true;			/* it can't be told: one key too many is safe */
	while (read_header(relation, row, creator, &header))
	{
		if (is_locked_by_me(&header))
			return true;
		if ((header.t_infomask & HEAP_XMAX_INVALID) != 0 || HEAP_XMAX_IS_LOCKED_ONLY(header.t_infomask) ||
			ItemPointerEquals(&header.t_ctid, row) || HeapTupleHeaderIndicatesMovedPartitions(&header))
			return false;
		creator = HeapTupleHeaderGetUpdateXid(&header);
		*row = header.t_ctid;
	}
	return false;
}

/* ---- ON CONFLICT DO UPDATE … WHERE, and DO SELECT FOR … ---- */

typedef struct WatchedCondition
{
	ExprState	state;			/* stands in for the original */
	ExprState  *original;		/* NULL: there is no WHERE clause */
	LockClauseStrength strength;	/* of DO SELECT; LCS_NONE for DO UPDATE */
	EState	   *query;
	ResultRelInfo *target;
} WatchedCondition;

static CertifierMode
mode_of_conflict(const WatchedCondition *condition)
{
	switch (condition->strength)
	{
		case LCS_FORKEYSHARE:
			return CERTIFIER_KEY_SHARE;
		case LCS_FORSHARE:
			return CERTIFIER_SHARE;
		case LCS_FORNOKEYUPDATE:
			return CERTIFIER_NO_KEY_UPDATE;
		case LCS_FORUPDATE:
			return CERTIFIER_UPDATE;
		default:
			return ExecUpdateLockMode(condition->query, condition->target) == LockTupleExclusive ?
				CERTIFIER_UPDATE : CERTIFIER_NO_KEY_UPDATE;
	}
}

static Datum
evaluate_condition(ExprState *state, ExprContext *context, bool *is_null)
{
	WatchedCondition *condition = (WatchedCondition *) state;
	bool		holds = ExecQual(condition->original, context);
	TupleTableSlot *existing = context->ecxt_scantuple;

	if ((!holds || condition->strength != LCS_NONE) && existing != NULL && OidIsValid(existing->tts_tableOid))
	{
		Relation	relation = relation_open(existing->tts_tableOid, NoLock);
		const ReplicatedTable *table = active_table(relation);
		MemoryContext old_context = MemoryContextSwitchTo(context->ecxt_per_query_memory);

		if (table != NULL && ItemPointerIsValid(&existing->tts_tid))
			row_keys_add_row_lock(relation, table->table_id, &existing->tts_tid, mode_of_conflict(condition));
		MemoryContextSwitchTo(old_context);
		relation_close(relation, NoLock);
	}
	*is_null = false;
	return BoolGetDatum(holds);
}

static bool
may_lock_on_conflict(const ModifyTableState *node)
{
	const ModifyTable *plan = (ModifyTable *) node->ps.plan;

	return CONFLICT_LOCK_STRENGTH(plan) != LCS_NONE ||
		(plan->onConflictAction == ONCONFLICT_UPDATE && plan->onConflictWhere != NULL);
}

static void
watch_condition(ModifyTableState *node, ResultRelInfo *target)
{
	OnConflictActionState *conflict = target->ri_onConflict;
	WatchedCondition *condition;

	if (conflict == NULL || (conflict->oc_WhereClause != NULL && conflict->oc_WhereClause->evalfunc == evaluate_condition))
		return;
	condition = MemoryContextAllocZero(node->ps.state->es_query_cxt, sizeof(WatchedCondition));
	condition->state.type = T_ExprState;
	condition->state.flags = EEO_FLAG_IS_QUAL;
	condition->state.evalfunc = evaluate_condition;
	condition->original = conflict->oc_WhereClause;
	condition->strength = CONFLICT_LOCK_STRENGTH((ModifyTable *) node->ps.plan);
	condition->query = node->ps.state;
	condition->target = target;
	conflict->oc_WhereClause = &condition->state;
}

/*
 * The server sets up a partition, and its condition, when the first row goes there, and calls no hook.
 * So the row is routed here first.  The server then finds the same partition.
 */
static void
watch_partition(ModifyTableState *node, TupleTableSlot *row)
{
	if (!TupIsNull(row))
		watch_condition(node, ExecFindPartition(node, node->rootResultRelInfo, node->mt_partition_tuple_routing,
												row, node->ps.state));
}

/* ---- what nodes that lock rows are fed with ---- */

/* Beneath each LockRows, and each ModifyTable that updates, deletes or upserts; found by the node that feeds it. */
typedef struct Feed
{
	dlist_node	link;
	PlanState  *source;
	ExecProcNodeMtd original;
	ModifyTableState *writer;	/* exactly one of these four is set */
	ModifyTableState *upserter;
	ModifyTableState *router;
	LockRowsState *locker;
	NoteLockedRows note_locked_rows;
	bool		is_noted;		/* locker: what it was fed with last, or nothing */
	bool		has_candidate;	/* writer: the row that it was fed with last */
	ItemPointerData candidate;
	uint64		processed;		/* rows written before that */
	MemoryContextCallback forget;
} Feed;

static dlist_head feeds = DLIST_STATIC_INIT(feeds);

static Feed *
feed_of(const PlanState *source)
{
	dlist_iter	iterator;

	dlist_foreach(iterator, &feeds)
	{
		Feed	   *feed = dlist_container(Feed, link, iterator.cur);

		if (feed->source == source)
			return feed;
	}
	return NULL;
}

static CertifierMode
mode_of_writer(ModifyTableState *writer)
{
	if (writer->operation != CMD_UPDATE ||
		ExecUpdateLockMode(writer->ps.state, writer->resultRelInfo) == LockTupleExclusive)
		return CERTIFIER_UPDATE;
	return CERTIFIER_NO_KEY_UPDATE;
}

/* One whose writes are not counted may have written it: noted twice does no harm. */
static void
note_last_candidate(Feed *feed)
{
	ModifyTableState *writer = feed->writer;
	Relation	relation = writer->resultRelInfo->ri_RelationDesc;
	bool		may_be_unwritten = !writer->canSetTag || writer->ps.state->es_processed == feed->processed;
	const ReplicatedTable *table = feed->has_candidate && may_be_unwritten ? active_table(relation) : NULL;

	if (table != NULL && find_locked_version(relation, &feed->candidate))
		row_keys_add_row_lock(relation, table->table_id, &feed->candidate, mode_of_writer(writer));
	feed->has_candidate = false;
}

static void
take_candidate(Feed *feed, TupleTableSlot *slot)
{
	Datum		place;
	bool		is_null;

	if (TupIsNull(slot))
		return;
	place = ExecGetJunkAttribute(slot, feed->writer->resultRelInfo->ri_RowIdAttNo, &is_null);
	if (is_null)
		return;					/* MERGE, and there is none */
	feed->candidate = *(ItemPointer) DatumGetPointer(place);
	feed->processed = feed->writer->ps.state->es_processed;
	feed->has_candidate = true;
	row_waits_before_write(feed->writer->resultRelInfo->ri_RelationDesc, &feed->candidate);
}

/* It is asked for the next row, so what was to be done with the last one is done. */
static TupleTableSlot *
feed_next(PlanState *source)
{
	Feed	   *feed = feed_of(source);
	TupleTableSlot *slot;

	if (feed->writer != NULL)
		note_last_candidate(feed);
	else if (feed->locker != NULL && !feed->is_noted)
		feed->note_locked_rows(feed->locker);
	feed->is_noted = false;
	slot = feed->original(source);
	if (feed->writer != NULL)
		take_candidate(feed, slot);
	else if (feed->router != NULL)
		watch_partition(feed->router, slot);
	else if (feed->upserter != NULL && !TupIsNull(slot))
		row_waits_before_upsert(feed->upserter, slot);
	else if (!TupIsNull(slot))
		row_waits_before_lock(feed->locker, slot);
	return slot;
}

static void
forget_feed(void *argument)
{
	dlist_delete(&((Feed *) argument)->link);
}

static Feed *
watch_feed(PlanState *source)
{
	MemoryContext context = source->state->es_query_cxt;
	Feed	   *feed = MemoryContextAllocZero(context, sizeof(Feed));

	feed->source = source;
	feed->original = source->ExecProcNodeReal;
	feed->is_noted = true;
	feed->forget.func = forget_feed;
	feed->forget.arg = feed;
	dlist_push_head(&feeds, &feed->link);
	MemoryContextRegisterResetCallback(context, &feed->forget);
	ExecSetExecProcNode(source, feed_next);
	return feed;
}

void
unwritten_rows_watch_writer(ModifyTableState *node)
{
	bool		may_fail = node->operation == CMD_UPDATE || node->operation == CMD_DELETE || node->operation == CMD_MERGE;

	if (may_lock_on_conflict(node))
	{
		if (node->mt_partition_tuple_routing == NULL)
			watch_condition(node, node->resultRelInfo);
		else if (relation_has_replicated_schema(RelationGetRelid(node->rootResultRelInfo->ri_RelationDesc)))
			watch_feed(outerPlanState(node))->router = node;
	}
	if (((ModifyTable *) node->ps.plan)->onConflictAction == ONCONFLICT_UPDATE && node->mt_partition_tuple_routing == NULL)
		watch_feed(outerPlanState(node))->upserter = node;
	if (may_fail && node->mt_nrels == 1 && AttributeNumberIsValid(node->resultRelInfo->ri_RowIdAttNo))
		watch_feed(outerPlanState(node))->writer = node;
}

void
unwritten_rows_watch_locker(LockRowsState *node, NoteLockedRows note_locked_rows)
{
	Feed	   *feed = watch_feed(outerPlanState(node));

	feed->locker = node;
	feed->note_locked_rows = note_locked_rows;
}

void
unwritten_rows_are_noted(LockRowsState *node)
{
	feed_of(outerPlanState(node))->is_noted = true;
}
