/*
 * origin_validity.c
 *	  Replays a statement with the validity that its indexes have on the origin; see the header.
 *
 * Each index takes three of the record's constants: its schema, its name, and "t" or "f".  Nodes before
 * release 1.4 ignore them.
 *
 * Process: the client backend that ran the statement, and the worker that replays it.
 *
 * Locks: SHARE UPDATE EXCLUSIVE on the listed indexes.  A replica takes those of ATTACH PARTITION early.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/relation.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "catalog/partition.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_index.h"
#include "catalog/pg_inherits.h"
#include "storage/lmgr.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "base/catalog/invalid_indexes.h"
#include "base/catalog/replicated_schemas.h"
#include "base/util/relation_name.h"
#include "schema/common/ddl_session.h"
#include "schema/indexes/origin_validity.h"
#include "tables/apply_internal.h"

/* Too long for a name, so it is no key of another group of constants. */
#define VALIDITY_KEY "validity on the origin of the indexes on which the statement's result depends"
#define VALIDITY_FIELDS 3

StaticAssertDecl(sizeof(VALIDITY_KEY) > NAMEDATALEN, "the key could be the name of a column");

typedef struct IndexFlags
{
	Oid			index;
	bool		is_valid;
	bool		checks_xmin;
} IndexFlags;

static bool
is_partitioned(Oid index)
{
	return get_rel_relkind(index) == RELKIND_PARTITIONED_INDEX;
}

/* The grammar allows no other command beside it.  Only that of a table has a bound. */
static const PartitionCmd *
attach_command(const Node *statement)
{
	const List *commands = IsA(statement, AlterTableStmt) ? ((const AlterTableStmt *) statement)->cmds : NIL;
	const AlterTableCmd *command = commands != NIL ? linitial(commands) : NULL;

	return command != NULL && command->subtype == AT_AttachPartition ? castNode(PartitionCmd, command->def) : NULL;
}

/* ---- the origin ---- */

/* Otherwise all nodes would be left with a second index, or an invalid parent, because this one lags. */
static void
refuse_unbuilt(const List *indexes)
{
	ListCell   *cell;

	foreach(cell, indexes)
	{
		HeapTuple	row = SearchSysCacheCopy1(INDEXRELID, ObjectIdGetDatum(lfirst_oid(cell)));

		/* Look at the row first, so that the valid indexes of other partitions are not locked. */
		if (HeapTupleIsValid(row) && !((Form_pg_index) GETSTRUCT(row))->indisvalid &&
			index_state(lfirst_oid(cell)) == INDEX_UNBUILT)
			ereport(ERROR,
					(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
					 errmsg("index \"%s\" is still being built on this node", get_rel_name(lfirst_oid(cell))),
					 errdetail("The result of the statement depends on whether that index is valid."),
					 errhint("Retry the transaction when quorum.progress no longer shows the build, or run "
							 "REINDEX INDEX first.")));
	}
}

static List *
indexes_of_attached_table(const PartitionCmd *command, bool has_created_index)
{
	Oid			relid = RangeVarGetRelid(command->name, NoLock, true);
	Relation	table;
	List	   *indexes;

	if (!OidIsValid(relid))
		return NIL;				/* an event trigger has renamed it */
	table = relation_open(relid, AccessShareLock);
	indexes = RelationGetIndexList(table);
	relation_close(table, NoLock);
	if (has_created_index)
		refuse_unbuilt(indexes);
	return indexes;
}

/* PostgreSQL goes on to the next ancestor, and locks it, whenever an index has become valid. */
static List *
validated_ancestors(const PartitionCmd *command)
{
	Oid			index = RangeVarGetRelid(command->name, NoLock, true);
	List	   *ancestors = NIL;

	while (get_rel_relispartition(index) && (ancestors == NIL || get_index_isvalid(index)))
	{
		index = get_partition_parent(index, true);
		ancestors = lappend_oid(ancestors, index);
	}
	return ancestors;
}

/* The partitioned indexes that new foreign keys use.  A node can lack no other one for long. */
static List *
referenced_by_keys(const DdlEffects *effects)
{
	List	   *indexes = NIL;
	ListCell   *cell;

	foreach(cell, effects->touched)
	{
		const ObjectAddress *object = lfirst(cell);
		HeapTuple	row = object->classId != ConstraintRelationId ? NULL :
			SearchSysCacheCopy1(CONSTROID, ObjectIdGetDatum(object->objectId));
		Form_pg_constraint key = HeapTupleIsValid(row) ? (Form_pg_constraint) GETSTRUCT(row) : NULL;

		if (key != NULL && key->contype == CONSTRAINT_FOREIGN && !OidIsValid(key->conparentid) &&
			is_partitioned(key->conindid))
			indexes = list_append_unique_oid(indexes, key->conindid);
	}
	return indexes;
}

void
origin_validity_note(DdlStatement *statement, const List *new_indexes)
{
	const PartitionCmd *attach = attach_command(statement->node);
	List	   *indexes = attach != NULL && attach->bound == NULL ? validated_ancestors(attach) : NIL;
	ListCell   *cell;

	foreach(cell, new_indexes)
		if (is_partitioned(lfirst_oid(cell)))
			indexes = lappend_oid(indexes, lfirst_oid(cell));
	foreach(cell, indexes)
		if (!get_index_isvalid(lfirst_oid(cell)))
			refuse_unbuilt(find_all_inheritors(lfirst_oid(cell), NoLock, NULL));
	if (attach != NULL && attach->bound != NULL)
		indexes = list_concat_unique_oid(indexes, indexes_of_attached_table(attach, new_indexes != NIL));
	indexes = list_concat(indexes, referenced_by_keys(&statement->effects));

	foreach(cell, indexes)
	{
		Oid			index = lfirst_oid(cell);
		DdlRecord  *record = &statement->record;

		/* The name must last until the commit, and ALTER INDEX ... RENAME does not lock the table. */
		LockRelationOid(index, ShareUpdateExclusiveLock);
		if (!relation_has_replicated_schema(index))
			continue;
		ddl_record_add_constant(record, CONSTANTS_INDEXES, VALIDITY_KEY, get_namespace_name(get_rel_namespace(index)));
		ddl_record_add_constant(record, CONSTANTS_INDEXES, VALIDITY_KEY, get_rel_name(index));
		ddl_record_add_constant(record, CONSTANTS_INDEXES, VALIDITY_KEY, pstrdup(get_index_isvalid(index) ? "t" : "f"));
	}
}

/* ---- a replica ---- */

/* Returns IndexFlags for those of the record's indexes that exist here now. */
static List *
read_flags(const DdlRecord *record)
{
	List	   *fields = ddl_record_constants(record, CONSTANTS_INDEXES, VALIDITY_KEY);
	List	   *found = NIL;

	if (list_length(fields) % VALIDITY_FIELDS != 0)
		writeset_malformed("incomplete validity of an index");
	for (int i = 0; i < list_length(fields); i += VALIDITY_FIELDS)
	{
		Oid			index = relation_in_schema(list_nth(fields, i), list_nth(fields, i + 1));
		IndexFlags *flags;

		if (!OidIsValid(IndexGetRelation(index, true)) || !relation_has_replicated_schema(index))
			continue;
		flags = palloc(sizeof(IndexFlags));
		*flags = (IndexFlags) {index, strcmp(list_nth(fields, i + 2), "t") == 0, false};
		found = lappend(found, flags);
	}
	return found;
}

/* Returns false if the index has that validity already.  Otherwise leaves its former flags in the argument. */
static bool
exchange_flags(IndexFlags *flags)
{
	IndexFlags	wanted = *flags;
	Relation	catalog;
	HeapTuple	row;
	Form_pg_index form;

	LockRelationOid(wanted.index, ShareUpdateExclusiveLock);
	row = SearchSysCacheCopy1(INDEXRELID, ObjectIdGetDatum(wanted.index));
	form = HeapTupleIsValid(row) ? (Form_pg_index) GETSTRUCT(row) : NULL;
	if (form == NULL || form->indisvalid == wanted.is_valid)
		return false;
	flags->is_valid = form->indisvalid;
	flags->checks_xmin = form->indcheckxmin;
	form->indisvalid = wanted.is_valid;
	form->indcheckxmin = wanted.checks_xmin;

	PushActiveSnapshot(GetTransactionSnapshot());
	catalog = table_open(IndexRelationId, RowExclusiveLock);
	CatalogTupleUpdate(catalog, &row->t_self, row);
	table_close(catalog, RowExclusiveLock);
	PopActiveSnapshot();
	CacheInvalidateRelcacheByRelid(form->indrelid);
	CommandCounterIncrement();
	return true;
}

/* Takes the statement's locks in its order, so that no REINDEX changes the indexes before it runs. */
static Oid
lock_attached_table(const DdlStatement *statement, const PartitionCmd *command)
{
	int			level = NewGUCNestLevel();
	Oid			parent;
	Oid			table;

	ddl_session_assume(&statement->record, InvalidOid);
	ddl_session_name_user(&statement->record);
	parent = RangeVarGetRelid(castNode(AlterTableStmt, statement->node)->relation, ShareUpdateExclusiveLock, true);
	if (OidIsValid(get_default_partition_oid(parent)))
		LockRelationOid(get_default_partition_oid(parent), AccessExclusiveLock);
	table = RangeVarGetRelid(command->name, AccessExclusiveLock, true);
	AtEOXact_GUC(true, level);
	return table;
}

static List *
flags_of_ancestors(Oid index)
{
	List	   *found = NIL;
	ListCell   *cell;

	foreach(cell, get_rel_relispartition(index) ? get_partition_ancestors(index) : NIL)
	{
		IndexFlags *flags = palloc(sizeof(IndexFlags));

		*flags = (IndexFlags) {lfirst_oid(cell), get_index_isvalid(lfirst_oid(cell)), false};
		found = lappend(found, flags);
	}
	return found;
}

void
origin_validity_assume(DdlStatement *statement)
{
	const PartitionCmd *attach = attach_command(statement->node);
	List	   *listed;
	Oid			table = InvalidOid;
	ListCell   *cell;

	if (ddl_record_constant(&statement->record, CONSTANTS_INDEXES, VALIDITY_KEY) == NULL)
		return;
	if (attach != NULL && attach->bound != NULL)
		table = lock_attached_table(statement, attach);
	listed = read_flags(&statement->record);
	if (attach != NULL && attach->bound == NULL && listed != NIL)
	{
		/*
		 * ALTER INDEX ... ATTACH PARTITION expects the indexes that it makes valid to be invalid, so change
		 * nothing yet.  Here it may get to higher ancestors than the origin has listed, which is undone later.
		 */
		statement->own_validity = flags_of_ancestors(((IndexFlags *) llast(listed))->index);
		return;
	}
	foreach(cell, listed)
	{
		IndexFlags *flags = lfirst(cell);

		if (is_partitioned(flags->index))
			(void) exchange_flags(flags);
		else if (OidIsValid(table) && IndexGetRelation(flags->index, true) == table)
		{
			/* A foreign key may come to depend on it (replay/ddl_needed_indexes.h). */
			own_indexes_finish(flags->index);

			/*
			 * The statement may run queries, which must not use an index that only seems valid.  With
			 * indcheckxmin, the planner ignores one whose row the current transaction has written.
			 */
			flags->checks_xmin = flags->is_valid;
			if (exchange_flags(flags))
				statement->own_validity = lappend(statement->own_validity, flags);
		}
	}
}

void
origin_validity_finish(DdlStatement *statement)
{
	ListCell   *cell;

	foreach(cell, statement->own_validity)
		if (index_state_is_uncommitted(((IndexFlags *) lfirst(cell))->index))
			(void) exchange_flags(lfirst(cell));
	foreach(cell, read_flags(&statement->record))
		if (is_partitioned(((IndexFlags *) lfirst(cell))->index))
			(void) exchange_flags(lfirst(cell));
}
