/*
 * ddl_needed_indexes.c
 *	  Finishes the index builds that a statement depends on; see the header.
 *
 * The server does not accept an invalid index for a foreign key, a constraint, a replica identity
 * or CLUSTER ON. A partitioned index to which one is attached stays invalid permanently. Other
 * statements need not wait for the build.
 *
 * Process: apply worker. Locks: SHARE UPDATE EXCLUSIVE on the tables of such indexes, and the locks
 * of REINDEX.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_index.h"
#include "nodes/parsenodes.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "base/catalog/invalid_indexes.h"
#include "schema/common/ddl_session.h"
#include "schema/indexes/obsolete_indexes.h"
#include "schema/indexes/referenced_indexes.h"
#include "schema/replay/ddl_needed_indexes.h"
#include "tables/apply_internal.h"

static bool
is_unique(Oid index)
{
	HeapTuple	tuple = SearchSysCache1(INDEXRELID, ObjectIdGetDatum(index));
	bool		result = HeapTupleIsValid(tuple) && ((Form_pg_index) GETSTRUCT(tuple))->indisunique;

	if (HeapTupleIsValid(tuple))
		ReleaseSysCache(tuple);
	return result;
}

/* ---- the indexes that a statement needs, as lists of OIDs ---- */

/* The unbuilt unique indexes of a referenced table. A foreign key may use any of them. */
static List *
referred_to(const RangeVar *table)
{
	Oid			relid = RangeVarGetRelid(table, NoLock, true);
	List	   *indexes = OidIsValid(relid) ? own_indexes_unbuilt(relid) : NIL;
	ListCell   *cell;

	foreach(cell, indexes)
		if (!is_unique(lfirst_oid(cell)))
			indexes = foreach_delete_current(indexes, cell);
	return indexes;
}

/* The unbuilt indexes of a table and its partitions that have no parent index yet. */
static List *
unattached(Oid relid)
{
	List	   *indexes = own_indexes_unbuilt(relid);
	ListCell   *cell;

	foreach(cell, indexes)
		if (get_rel_relispartition(lfirst_oid(cell)))
			indexes = foreach_delete_current(indexes, cell);
	return indexes;
}

/* For ATTACH PARTITION, which names either an index or a table. */
static List *
attached(const RangeVar *name)
{
	Oid			relid = RangeVarGetRelid(name, NoLock, true);

	switch (OidIsValid(relid) ? get_rel_relkind(relid) : '\0')
	{
		case RELKIND_INDEX:
			return list_make1_oid(relid);
		case RELKIND_RELATION:
		case RELKIND_PARTITIONED_TABLE:
			return unattached(relid);
		default:
			return NIL;
	}
}

static List *
named(const RangeVar *table, const char *index)
{
	Oid			relid = index != NULL ? RangeVarGetRelid(table, NoLock, true) : InvalidOid;

	return OidIsValid(relid) ? list_make1_oid(get_relname_relid(index, get_rel_namespace(relid))) : NIL;
}

static List *
needed_by_constraint(const RangeVar *table, const Constraint *constraint)
{
	return constraint->contype == CONSTR_FOREIGN ?
		referred_to(constraint->pktable) : named(table, constraint->indexname);
}

/* The element is a constraint, or a column with its constraints. */
static List *
needed_by_element(const RangeVar *table, Node *element)
{
	List	   *indexes = NIL;
	ListCell   *cell;

	if (IsA(element, Constraint))
		return needed_by_constraint(table, (Constraint *) element);
	if (IsA(element, ColumnDef))
		foreach(cell, ((ColumnDef *) element)->constraints)
			indexes = list_concat(indexes, needed_by_constraint(table, lfirst_node(Constraint, cell)));
	return indexes;
}

static List *
needed_by_command(const RangeVar *table, const AlterTableCmd *command)
{
	switch (command->subtype)
	{
		case AT_AddColumn:
		case AT_AddConstraint:
			return needed_by_element(table, command->def);
		case AT_ClusterOn:
			return named(table, command->name);
		case AT_ReplicaIdentity:
			return named(table, castNode(ReplicaIdentityStmt, command->def)->name);
		case AT_AttachPartition:
			return attached(castNode(PartitionCmd, command->def)->name);
		default:
			return NIL;
	}
}

/* CREATE INDEX on a partitioned table attaches the matching indexes of its partitions. */
static List *
needed_by_index(const IndexStmt *statement)
{
	Oid			relid = RangeVarGetRelid(statement->relation, NoLock, true);

	return OidIsValid(relid) && get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE ? unattached(relid) : NIL;
}

static List *
needed_by(Node *statement)
{
	List	   *indexes = NIL;
	ListCell   *cell;

	if (IsA(statement, IndexStmt))
		return needed_by_index((IndexStmt *) statement);
	if (IsA(statement, CreateStmt))
		foreach(cell, ((CreateStmt *) statement)->tableElts)
			indexes = list_concat(indexes, needed_by_element(((CreateStmt *) statement)->relation, lfirst(cell)));
	if (IsA(statement, AlterTableStmt))
		foreach(cell, ((AlterTableStmt *) statement)->cmds)
			indexes = list_concat(indexes,
								  needed_by_command(((AlterTableStmt *) statement)->relation,
													lfirst_node(AlterTableCmd, cell)));
	return indexes;
}

/*
 * An index that has failed on this node alone cannot be marked, which is not worth stopping apply
 * for.  The table is left without a mark, as if the index had failed after the statement.
 */
static void
skip_marks_of_invalid(AlterTableStmt *statement, List *invalid)
{
	ListCell   *cell;

	foreach(cell, statement->cmds)
	{
		AlterTableCmd *command = lfirst_node(AlterTableCmd, cell);
		ListCell   *index;

		foreach(index, invalid)
		{
			const char *name = get_rel_name(lfirst_oid(index));

			if (command->subtype == AT_ClusterOn && name != NULL && strcmp(command->name, name) == 0)
				command->subtype = AT_DropCluster;
		}
	}
}

void
ddl_finish_needed_indexes(const DdlRecord *record, Node *statement)
{
	int			level = NewGUCNestLevel();
	List	   *indexes;
	List	   *invalid = NIL;
	ListCell   *cell;

	/* Names are looked up with the origin's search path. */
	ddl_session_assume(record, InvalidOid);
	ddl_session_name_user(record);
	obsolete_indexes_drop(statement);
	referenced_indexes_before_statement(statement, record->effects);
	indexes = needed_by(statement);
	AtEOXact_GUC(true, level);
	foreach(cell, indexes)
	{
		IndexState	state;

		if (index_state(lfirst_oid(cell)) == INDEX_UNBUILT)
			own_indexes_finish(lfirst_oid(cell));
		state = index_state(lfirst_oid(cell));
		if (state != INDEX_VALID && state != INDEX_MISSING)
			invalid = lappend_oid(invalid, lfirst_oid(cell));
	}
	if (IsA(statement, AlterTableStmt))
		skip_marks_of_invalid((AlterTableStmt *) statement, invalid);
}
