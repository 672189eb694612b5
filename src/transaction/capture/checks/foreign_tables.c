/*
 * foreign_tables.c
 *	  Rejects the statement that would make a transaction write both replicated and foreign tables.
 *	  See foreign_tables.h.
 *
 * Must never let such a transaction reach COMMIT, where postgres_fdw's callback runs before ours.
 * The error also rolls back what the statement has sent to the foreign server.
 *
 * Foreign partitions are detected after the statement has run, since the rows determine which
 * partitions are written.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "executor/executor.h"
#include "nodes/parsenodes.h"
#include "tcop/utility.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "base/util/action_guard.h"
#include "base/util/hook_call.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/checks/foreign_tables.h"

#define NOT_WRITTEN 0

static int	written_at_level = NOT_WRITTEN; /* nest level of the (sub)transaction that first wrote a foreign table */
static char foreign_table[NAMEDATALEN];

static void
note_foreign(const char *name)
{
	action_guard_refuse("change a foreign table");
	if (written_at_level != NOT_WRITTEN)
		return;
	written_at_level = GetCurrentTransactionNestLevel();
	strlcpy(foreign_table, name, sizeof(foreign_table));
}

static void
refuse_both(void)
{
	if (written_at_level == NOT_WRITTEN || capture_is_empty())
		return;
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("cannot write replicated tables and foreign table \"%s\" in one transaction", foreign_table),
			 errdetail("The foreign server would commit before the quorum has agreed."),
			 errhint("Write them in two transactions.")));
}

/* ---- statements ---- */

static void
note_relations(List *results)
{
	ListCell   *cell;

	foreach(cell, results)
	{
		Relation	relation = lfirst_node(ResultRelInfo, cell)->ri_RelationDesc;

		if (relation->rd_rel->relkind == RELKIND_FOREIGN_TABLE)
			note_foreign(RelationGetRelationName(relation));
	}
}

void
foreign_finish(QueryCall *call)
{
	const QueryDesc *query = call->query;

	query_goes_on(call);
	note_relations(query->estate->es_opened_result_relations);
	note_relations(query->estate->es_tuple_routing_result_relations);
	refuse_both();
}

static void
note_named(const RangeVar *relation)
{
	Oid			relid = relation != NULL ? RangeVarGetRelid(relation, NoLock, true) : InvalidOid;

	if (OidIsValid(relid) && get_rel_relkind(relid) == RELKIND_FOREIGN_TABLE)
		note_foreign(relation->relname);
}

void
foreign_utility(UtilityCall *call)
{
	Node	   *node = call->statement->utilityStmt;
	bool		writes = (IsA(node, CopyStmt) && ((CopyStmt *) node)->is_from) || IsA(node, TruncateStmt);
	ListCell   *cell;

	if (IsA(node, CopyStmt) && writes)
		note_named(((CopyStmt *) node)->relation);
	else if (writes)
		foreach(cell, ((TruncateStmt *) node)->relations)
			note_named(lfirst_node(RangeVar, cell));
	utility_goes_on(call);
	if (writes)
		refuse_both();
}

/* ---- transactions ---- */

void
foreign_tables_subxact(SubXactEvent event, SubTransactionId id, SubTransactionId parent_id)
{
	if (written_at_level < GetCurrentTransactionNestLevel())
		return;
	if (event == SUBXACT_EVENT_COMMIT_SUB)
		written_at_level = GetCurrentTransactionNestLevel() - 1;
	else if (event == SUBXACT_EVENT_ABORT_SUB)
		written_at_level = NOT_WRITTEN;
}

bool
foreign_tables_are_written(void)
{
	return written_at_level != NOT_WRITTEN;
}

pg_attribute_hot void
foreign_tables_forget(void)
{
	written_at_level = NOT_WRITTEN;
}
