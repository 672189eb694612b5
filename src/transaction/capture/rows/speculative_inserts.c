/*
 * speculative_inserts.c
 *	  Counts the speculative insertions that ON CONFLICT may have aborted; see the header.  Locks: none.
 */
#include "postgres.h"

#include "commands/trigger.h"
#include "nodes/execnodes.h"
#include "utils/rel.h"

#include "base/catalog/replicated_tables.h"
#include "transaction/capture/rows/speculative_inserts.h"
#include "transaction/capture/rows/written_tables.h"

typedef struct DeletedRows
{
	Oid			relid;
	int64		count;
} DeletedRows;

static bool
has_on_conflict(const Plan *plan)
{
	return plan != NULL && IsA(plan, ModifyTable) &&
		((const ModifyTable *) plan)->onConflictAction != ONCONFLICT_NONE;
}

static bool
can_take_back(const QueryCall *call)
{
	const PlannedStmt *statement = call->query->plannedstmt;
	ListCell   *cell;

	if (statement->hasModifyingCTE)
		foreach(cell, statement->subplans)
			if (has_on_conflict(lfirst(cell)))
				return true;

	/* ExecutorFinish, which has no direction, runs only those subplans. */
	return !ScanDirectionIsNoMovement(call->direction) && has_on_conflict(statement->planTree);
}

/* By table, in the current subtransaction: a query ends in the one in which it began. */
static List *
deleted_rows(void)
{
	PgStat_SubXactStatus *level = pgstat_get_xact_stack_level(GetCurrentTransactionNestLevel());
	List	   *tables = NIL;

	for (const PgStat_TableXactStatus *written = level->first; written; written = written->next)
		if (written->tuples_deleted > 0)
		{
			DeletedRows *table = palloc(sizeof(DeletedRows));

			*table = (DeletedRows) {written_relid(written), written->tuples_deleted};
			tables = lappend(tables, table);
		}
	return tables;
}

static int64
count_of(const List *tables, Oid relid)
{
	ListCell   *cell;

	foreach(cell, tables)
		if (((DeletedRows *) lfirst(cell))->relid == relid)
			return ((DeletedRows *) lfirst(cell))->count;
	return 0;
}

static bool
is_captured(const TriggerDesc *triggers)
{
	for (int i = 0; triggers != NULL && i < triggers->numtriggers; i++)
		if (strcmp(triggers->triggers[i].tgname, CAPTURE_TRIGGER_NAME) == 0)
			return triggers->triggers[i].tgenabled == TRIGGER_FIRES_ALWAYS;
	return false;
}

static bool
has_captured(const List *targets, Oid relid)
{
	ListCell   *cell;

	foreach(cell, targets)
	{
		const ResultRelInfo *target = lfirst(cell);

		if (RelationGetRelid(target->ri_RelationDesc) == relid)
			return is_captured(target->ri_TrigDesc);
	}
	return false;
}

int64
run_and_count_aborted_inserts(const QueryCall *call)
{
	const EState *state = call->query->estate;
	List	   *before;
	List	   *after;
	int64		count = 0;
	ListCell   *cell;

	if (!can_take_back(call))
	{
		query_goes_on(call);
		return 0;
	}
	before = deleted_rows();
	query_goes_on(call);
	after = deleted_rows();
	foreach(cell, after)
	{
		const DeletedRows *table = lfirst(cell);

		if (has_captured(state->es_opened_result_relations, table->relid) ||
			has_captured(state->es_tuple_routing_result_relations, table->relid))
			count += Max(table->count - count_of(before, table->relid), 0);
	}
	list_free_deep(before);
	list_free_deep(after);
	return count;
}
