/*
 * index_problems.c
 *	  Reports the indexes that would make this node a poor leader; see the header.
 *
 * A look is one pass over pg_index, and a query for each collation in use.  An invalid index counts
 * only if the previous look saw it too, so a short build is never reported.  An index that a
 * CONCURRENTLY statement has left invalid on all nodes is no problem of this one.
 *
 * Process: the check worker and visitors.  Locks: ACCESS SHARE on invalid indexes, without waiting.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "base/catalog/invalid_indexes.h"
#include "base/catalog/own_database.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/catalog/suspended_tables.h"
#include "base/util/compat.h"
#include "base/util/wait.h"
#include "base/util/worker_step.h"
#include "ipc/proposals/turn.h"
#include "ipc/status/node_problems.h"
#include "replica/health/findings.h"
#include "replica/health/index_problems.h"
#include "tables/definitions/name_conflicts.h"
#include "tables/indexes/index_damage.h"
#include "tables/indexes/index_notes.h"

/* Lists of OIDs. */
typedef struct Findings
{
	List	   *collations;		/* all that were checked */
	List	   *outdated_collations;
	List	   *outdated;
	List	   *not_valid;
} Findings;

/* Of the previous look, in TopMemoryContext. */
static List *was_unbuilt = NIL;
static List *was_failed = NIL;

static Deadline next_look = 0;

static bool
is_replicated(Oid table)
{
	return relation_has_replicated_schema(table) || replicated_table_by_relid(table) != NULL;
}

static bool
uses_outdated_collation(Findings *findings, const oidvector *collations)
{
	bool		result = false;

	for (int i = 0; i < collations->dim1; i++)
	{
		Oid			collation = collations->values[i];

		if (!list_member_oid(findings->collations, collation))
		{
			findings->collations = lappend_oid(findings->collations, collation);
			if (collation_is_outdated(collation))
				findings->outdated_collations = lappend_oid(findings->outdated_collations, collation);
		}
		result |= list_member_oid(findings->outdated_collations, collation);
	}
	return result;
}

static void
scan_indexes(Findings *findings)
{
	Relation	catalog = table_open(IndexRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	HeapTuple	row;

	while (HeapTupleIsValid(row = systable_getnext(scan)))
	{
		const FormData_pg_index *index = (Form_pg_index) GETSTRUCT(row);
		bool		is_null;
		const oidvector *collations = (oidvector *)
			DatumGetPointer(column_of_row(row, Anum_pg_index_indcollation, catalog->rd_att, &is_null));

		if (!index->indisvalid && is_replicated(index->indrelid))
			findings->not_valid = lappend_oid(findings->not_valid, index->indexrelid);
		else if (collations != NULL && uses_outdated_collation(findings, collations) &&
				 is_replicated(index->indrelid))
			findings->outdated = lappend_oid(findings->outdated, index->indexrelid);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
}

/* Returns those that the previous look found too, and remembers all for the next one. */
static List *
lasting(List *indexes, List **previous)
{
	List	   *result = list_difference_oid(indexes, list_difference_oid(indexes, *previous));
	MemoryContext old_context = MemoryContextSwitchTo(TopMemoryContext);
	List	   *copy = list_copy(indexes);

	MemoryContextSwitchTo(old_context);
	list_free(*previous);
	*previous = copy;
	return result;
}

static void
report(Finding kind, const List *indexes)
{
	const char *name = indexes != NIL ? get_rel_name(linitial_oid(indexes)) : NULL;

	if (indexes == NIL)
		finding_set(kind, NULL);
	if (name == NULL)
		return;					/* the next look tells what is left after a drop */
	name = quote_qualified_identifier(get_namespace_name(get_rel_namespace(linitial_oid(indexes))), name);
	finding_set(kind, list_length(indexes) == 1 ? name :
				psprintf("%s and %d more", name, list_length(indexes) - 1));
}

/*
 * The indexes that this node has invalidated.  Forgets those that are valid again or gone.  A
 * transaction that invalidates a valid or new index locks it exclusively, so its note stays until it
 * has ended.
 */
static List *
invalidated_here(void)
{
	List	   *indexes = NIL;
	ListCell   *cell;

	foreach(cell, index_notes(NOTE_INVALIDATED))
	{
		const IndexNote *note = lfirst(cell);
		IndexState	state;

		indexes = lappend_oid(indexes, note->object);
		if (!ConditionalLockRelationOid(note->object, AccessShareLock))
			continue;
		state = index_state(note->object);
		if (state == INDEX_VALID || state == INDEX_MISSING)
			index_note_remove(note);
		UnlockRelationOid(note->object, AccessShareLock);
	}
	return indexes;
}

void
index_problems_find(void)
{
	Findings	findings = {0};
	List	   *unbuilt = NIL;
	List	   *failed = NIL;
	List	   *invalidated = invalidated_here();
	ListCell   *cell;

	scan_indexes(&findings);
	foreach(cell, findings.not_valid)
	{
		Oid			index = lfirst_oid(cell);
		IndexState	state;

		if (ConditionalLockRelationOid(index, AccessShareLock))
		{
			state = index_state(index);
			UnlockRelationOid(index, AccessShareLock);
		}
		else if (list_member_oid(was_unbuilt, index))
			state = INDEX_UNBUILT;	/* REINDEX has locked it, and has not finished */
		else
			state = list_member_oid(was_failed, index) ? INDEX_INVALIDATED : INDEX_MISSING;
		if (state == INDEX_UNBUILT)
			unbuilt = lappend_oid(unbuilt, index);
		else if (state == INDEX_INVALIDATED ||
				 (state == INDEX_MAYBE_FAILED && list_member_oid(invalidated, index)))
			failed = lappend_oid(failed, index);
	}

	/* A visitor looks only once, so visit_schedule.c decides what lasts. */
	if (!OidIsValid(own_tagged_database()))
	{
		unbuilt = lasting(unbuilt, &was_unbuilt);
		failed = lasting(failed, &was_failed);
	}
	report(FINDING_INDEX_MISSING, unbuilt);
	report(FINDING_INDEX_INVALID, list_concat(damaged_indexes(), failed));
	report(FINDING_INDEX_UNCHECKED, findings.outdated);
}

long
index_problems_due_ms(void)
{
	return ms_until(next_look);
}

void
index_problems_look(void)
{
	if (!interval_is_due(&next_look, INDEX_PROBLEMS_INTERVAL_MS))
		return;
	if (!turn_is_initialised())
	{
		finding_set(FINDING_INDEX_MISSING, NULL);
		finding_set(FINDING_INDEX_INVALID, NULL);
		finding_set(FINDING_INDEX_UNCHECKED, NULL);
		node_problem_clear(PROBLEM_TABLE_SET_ASIDE);
		node_problem_clear(PROBLEM_TABLES_SUSPENDED);
		return;
	}
	worker_begin_transaction();
	index_problems_find();
	node_problem_set_or_clear(PROBLEM_TABLE_SET_ASIDE, name_conflicts_describe());
	node_problem_set_or_clear(PROBLEM_TABLES_SUSPENDED, suspended_tables_describe());
	worker_commit_transaction();
}
