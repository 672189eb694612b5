/*
 * stale_errors.c
 *	  Keeps a write that began without a read barrier from failing because of an outdated row.
 *
 * A plain INSERT, and an UPDATE or DELETE by key, leave it to certification to notice what other
 * nodes have changed.  A statement that fails is never certified, though, and clients take a
 * duplicate key or a violated check for final.  So such an error is held back until the barrier is
 * passed.  It stands if its cause is still there, and otherwise becomes 40001.
 *
 * Process: client backend, between an error of the executor and the abort.  Must never let the
 * statement succeed.
 *
 * Locks: those of the statement.  If they block apply, the wait ends with 40001.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/tableam.h"
#include "catalog/index.h"
#include "executor/executor.h"
#include "storage/lwlock.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/catalog/replicated_tables.h"
#include "base/node/shmem.h"
#include "ipc/positions/position.h"
#include "transaction/reads/read_barrier.h"

/* Passes the barrier.  Did the query begin before the last commit of another node was applied? */
static bool
missed_remote_commit(const QueryDesc *query)
{
	uint64		position;

	if (!read_wait_for_quorum(READ_ACKNOWLEDGED, &position))
		report_no_linearizable_read();
	return !position_is_current(query->snapshot, pg_atomic_read_u64(&QuorumShmem->foreign_chosen_index),
								&position);
}

/* The row is in the heap already.  An INSERT has it in one of several slots, depending on its plan. */
static TupleTableSlot *
rejected_row(const QueryDesc *query, const ResultRelInfo *target)
{
	ListCell   *cell;

	if (query->operation == CMD_UPDATE)
		return target->ri_newTupleSlot;
	foreach(cell, query->estate->es_tupleTable)
	{
		TupleTableSlot *slot = lfirst(cell);

		if (!TTS_EMPTY(slot) && slot->tts_tableOid == RelationGetRelid(target->ri_RelationDesc) &&
			ItemPointerIsValid(&slot->tts_tid))
			return slot;
	}
	return NULL;
}

/* Repeats the check of one index, which raises the violation again if the other row is still there. */
static bool
passes_index_now(const QueryDesc *query, const ResultRelInfo *target, int number)
{
	Relation	table = target->ri_RelationDesc;
	Relation	index = target->ri_IndexRelationDescs[number];
	IndexInfo  *info = target->ri_IndexRelationInfo[number];
	TupleTableSlot *row = rejected_row(query, target);
	Datum		values[INDEX_MAX_KEYS];
	bool		nulls[INDEX_MAX_KEYS];

	if (row == NULL || !ItemPointerIsValid(&row->tts_tid) ||
		replicated_table_by_relid(RelationGetRelid(table)) == NULL || !missed_remote_commit(query))
		return false;
	GetPerTupleExprContext(query->estate)->ecxt_scantuple = row;
	FormIndexDatum(info, row, query->estate, values, nulls);
	if (info->ii_ExclusionOps != NULL)
		check_exclusion_constraint(table, index, info, &row->tts_tid, values, nulls, query->estate, false);
	else
		(void) index_insert(index, values, nulls, &row->tts_tid, table, UNIQUE_CHECK_YES, false, info);
	return true;
}

static bool
duplicate_is_gone(const QueryDesc *query, const ErrorData *error)
{
	const EState *estate = query->estate;
	ListCell   *cell;

	if (error->schema_name == NULL || error->constraint_name == NULL)
		return false;
	foreach(cell, list_concat_copy(estate->es_opened_result_relations, estate->es_tuple_routing_result_relations))
	{
		const ResultRelInfo *target = lfirst(cell);

		for (int i = 0; i < target->ri_NumIndices; i++)
		{
			Relation	index = target->ri_IndexRelationDescs[i];

			if (strcmp(RelationGetRelationName(index), error->constraint_name) == 0 &&
				strcmp(get_namespace_name(RelationGetNamespace(index)), error->schema_name) == 0)
				return passes_index_now(query, target, i);
		}
	}
	return false;
}

/* Has the row that a write by key has found been updated or deleted? */
static bool
found_row_is_outdated(const QueryDesc *query)
{
	const ScanState *scan = &castNode(IndexScanState, outerPlanState(query->planstate))->ss;
	Snapshot	latest;
	bool		is_visible;

	if (TupIsNull(scan->ss_ScanTupleSlot) || !missed_remote_commit(query))
		return false;
	latest = RegisterSnapshot(GetLatestSnapshot());
	is_visible = table_tuple_satisfies_snapshot(scan->ss_currentRelation, scan->ss_ScanTupleSlot, latest);
	UnregisterSnapshot(latest);
	return !is_visible;
}

void
stale_error_rethrow(const QueryDesc *query)
{
	int			category = ERRCODE_TO_CATEGORY(geterrcode());
	ErrorData  *error;
	bool		is_stale;

	if (category != ERRCODE_DATA_EXCEPTION && category != ERRCODE_INTEGRITY_CONSTRAINT_VIOLATION)
		PG_RE_THROW();
	MemoryContextSwitchTo(query->estate->es_query_cxt);
	error = CopyErrorData();
	FlushErrorState();
	LWLockReleaseAll();			/* a comparison function may have failed on a locked index page */

	/* A user's RAISE can name any index, but has the message domain of its language. */
	if (error->sqlerrcode == ERRCODE_UNIQUE_VIOLATION || error->sqlerrcode == ERRCODE_EXCLUSION_VIOLATION)
		is_stale = strcmp(error->domain, PG_TEXTDOMAIN("postgres")) == 0 && duplicate_is_gone(query, error);
	else
		is_stale = query->operation != CMD_INSERT && found_row_is_outdated(query);
	if (!is_stale)
		ReThrowError(error);
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("could not serialize access due to concurrent update"),
			 errdetail("The statement failed because of a row that another node has changed: %s.", error->message),
			 errhint("Retry the transaction.")));
}
