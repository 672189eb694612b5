/*
 * index_choices.c
 *	  Repeats the origin's choice of names and parents for indexes; see the header.
 *
 * Each index takes four of the record's constants, in the order of IndexChoice.  Older nodes ignore them.
 * A difference that no exchange removes is left to the comparison of effects and definitions.
 *
 * Process: the client backend that ran the statement, and the worker that replays it.
 *
 * Locks: ACCESS EXCLUSIVE on the indexes that are changed.  The statement has locked their tables.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/relation.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/partition.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_index.h"
#include "catalog/pg_inherits.h"
#include "commands/defrem.h"
#include "commands/tablecmds.h"
#include "utils/builtins.h"
#include "utils/datum.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "base/catalog/invalid_indexes.h"
#include "base/util/fixed_settings.h"
#include "base/util/internal_query.h"
#include "base/util/relation_name.h"
#include "schema/common/schema_tables.h"
#include "schema/indexes/index_choices.h"

/* No column or table has this name, so it is no key of another group of constants. */
#define CHOICES_KEY ""
#define CHOICE_FIELDS 4

typedef struct IndexChoice
{
	const char *schema_name;
	const char *name;
	const char *definition;		/* see definition_without_name() */
	const char *parent_name;	/* empty if it is not attached */
} IndexChoice;

/* Needs fix_text_settings(). */
static char *
definition_without_name(Oid index)
{
	char	   *definition = TextDatumGetCString(DirectFunctionCall1(pg_get_indexdef, ObjectIdGetDatum(index)));
	const char *name = quote_identifier(get_rel_name(index));
	char	   *start = strstr(definition, "INDEX ") + strlen("INDEX ");

	return psprintf("%.*s%s", (int) (start - definition), definition, start + strlen(name));
}

static Oid
parent_of(Oid relid)
{
	return get_rel_relispartition(relid) ? get_partition_parent(relid, true) : InvalidOid;
}

static List *
new_indexes(const DdlEffects *effects)
{
	List	   *indexes = NIL;
	ListCell   *cell;

	foreach(cell, effects->made)
	{
		const ObjectAddress *object = lfirst(cell);

		if (object->classId == RelationRelationId && OidIsValid(IndexGetRelation(object->objectId, true)))
			indexes = lappend_oid(indexes, object->objectId);
	}
	return indexes;
}

/* ---- the origin ---- */

/* PostgreSQL appends a number to a generated name that is taken. */
static bool
names_may_have_collided(const List *indexes)
{
	ListCell   *cell;

	foreach(cell, indexes)
	{
		const char *name = get_rel_name(lfirst_oid(cell));

		if (isdigit((unsigned char) name[strlen(name) - 1]))
			return list_length(indexes) > 1;
	}
	return false;
}

static Datum
columns_of(Oid index)
{
	HeapTuple	tuple = SearchSysCacheCopy1(INDEXRELID, ObjectIdGetDatum(index));

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for index %u", index);
	return PointerGetDatum(&((Form_pg_index) GETSTRUCT(tuple))->indkey);
}

/* The indexes of a table that share their columns with another one.  Only those can match the same parent. */
static List *
twins_of(Oid relid)
{
	Relation	table = relation_open(relid, NoLock);
	List	   *indexes = RelationGetIndexList(table);
	List	   *twins = NIL;
	ListCell   *one;
	ListCell   *other;

	relation_close(table, NoLock);
	foreach(one, indexes)
		foreach(other, indexes)
			if (one != other && datumIsEqual(columns_of(lfirst_oid(one)), columns_of(lfirst_oid(other)), false, -1))
				twins = list_append_unique_oid(twins, lfirst_oid(one));
	return twins;
}

/* The tables whose indexes the statement may have attached. */
static List *
affected_partitions(Node *statement, const List *indexes)
{
	List	   *tables = NIL;
	ListCell   *cell;

	foreach(cell, indexes)
		if (get_rel_relkind(lfirst_oid(cell)) == RELKIND_PARTITIONED_INDEX)
			tables = list_concat(tables, find_inheritance_children(IndexGetRelation(lfirst_oid(cell), false), NoLock));
		else if (get_rel_relispartition(lfirst_oid(cell)))
			tables = lappend_oid(tables, IndexGetRelation(lfirst_oid(cell), false));
	if (IsA(statement, AlterTableStmt))
		foreach(cell, ((AlterTableStmt *) statement)->cmds)
		{
			const AlterTableCmd *command = lfirst_node(AlterTableCmd, cell);
			Oid			relid = command->subtype != AT_AttachPartition ? InvalidOid :
				RangeVarGetRelid(castNode(PartitionCmd, command->def)->name, NoLock, true);

			if (OidIsValid(relid))
				tables = lappend_oid(tables, relid);
		}
	list_sort(tables, list_oid_cmp);
	list_deduplicate_oid(tables);
	return tables;
}

void
index_choices_note(DdlStatement *statement)
{
	List	   *made = new_indexes(&statement->effects);
	List	   *indexes = names_may_have_collided(made) ? list_copy(made) : NIL;
	int			level;
	ListCell   *cell;

	foreach(cell, affected_partitions(statement->node, made))
		indexes = list_concat(indexes, twins_of(lfirst_oid(cell)));
	if (indexes == NIL)
		return;
	list_sort(indexes, list_oid_cmp);
	list_deduplicate_oid(indexes);

	level = NewGUCNestLevel();
	fix_text_settings();
	foreach(cell, indexes)
	{
		Oid			index = lfirst_oid(cell);
		Oid			parent = parent_of(index);
		char	   *fields[CHOICE_FIELDS] = {get_namespace_name(get_rel_namespace(index)), get_rel_name(index),
		definition_without_name(index), OidIsValid(parent) ? get_rel_name(parent) : ""};

		for (int i = 0; i < CHOICE_FIELDS; i++)
			ddl_record_add_constant(&statement->record, CONSTANTS_INDEXES, CHOICES_KEY, fields[i]);
	}
	AtEOXact_GUC(true, level);
}

/* ---- a replica: names ---- */

static List *
read_choices(const DdlRecord *record)
{
	List	   *fields = ddl_record_constants(record, CONSTANTS_INDEXES, CHOICES_KEY);
	List	   *choices = NIL;

	if (list_length(fields) % CHOICE_FIELDS != 0)
		writeset_malformed("incomplete description of an index");
	for (int i = 0; i < list_length(fields); i += CHOICE_FIELDS)
	{
		IndexChoice *choice = palloc(sizeof(IndexChoice));

		*choice = (IndexChoice) {list_nth(fields, i), list_nth(fields, i + 1), list_nth(fields, i + 2),
		list_nth(fields, i + 3)};
		choices = lappend(choices, choice);
	}
	return choices;
}

/* The index that has the name on this node, if any. */
static Oid
index_named(const IndexChoice *choice)
{
	Oid			relid = get_relname_relid(choice->name, get_namespace_oid(choice->schema_name, true));

	return OidIsValid(relid) && OidIsValid(IndexGetRelation(relid, true)) ? relid : InvalidOid;
}

/* A constraint follows its index. */
static void
rename_index(Oid index, const char *name)
{
	RenameRelationInternal(index, name, true, true);
	CommandCounterIncrement();
}

static void
exchange_names(Oid one, Oid other)
{
	char	   *name = get_rel_name(one);
	char	   *other_name = get_rel_name(other);

	rename_index(one, ChooseRelationName(name, NULL, "swap", get_rel_namespace(one), true));
	rename_index(other, name);
	rename_index(one, other_name);
}

/* Only among the new indexes, so the names that the statement has created stay the same as a whole. */
static void
follow_names(const List *choices, List *unsettled)
{
	List	   *wrong = NIL;
	ListCell   *cell;

	foreach(cell, choices)
	{
		const IndexChoice *choice = lfirst(cell);
		Oid			holder = index_named(choice);

		if (!list_member_oid(unsettled, holder))
			continue;
		if (strcmp(definition_without_name(holder), choice->definition) == 0)
			unsettled = list_delete_oid(unsettled, holder);
		else
			wrong = lappend(wrong, lfirst(cell));
	}
	foreach(cell, wrong)
	{
		const IndexChoice *choice = lfirst(cell);
		Oid			holder = index_named(choice);
		ListCell   *candidate;

		foreach(candidate, unsettled)
		{
			Oid			index = lfirst_oid(candidate);

			if (get_rel_namespace(index) != get_rel_namespace(holder) ||
				strcmp(definition_without_name(index), choice->definition) != 0)
				continue;
			if (index != holder)
				exchange_names(index, holder);
			unsettled = list_delete_cell(unsettled, candidate);
			break;
		}
	}
}

/* ---- a replica: parents ---- */

/* As DETACH PARTITION does it; there is no statement for one index. */
static void
detach_index(Oid index)
{
	Relation	relation = index_open(index, AccessExclusiveLock);
	Oid			constraint = get_relation_idx_constraint_oid(relation->rd_index->indrelid, index);
	Oid			parent = parent_of(index);

	IndexSetParentIndex(relation, InvalidOid);
	if (OidIsValid(constraint) && OidIsValid(get_index_constraint(parent)))
		ConstraintSetParentConstraint(constraint, InvalidOid, InvalidOid);
	index_close(relation, NoLock);
	CommandCounterIncrement();
}

static Oid
chosen_parent(const IndexChoice *choice, Oid index)
{
	Oid			parent_table = parent_of(IndexGetRelation(index, false));

	return OidIsValid(parent_table) ?
		get_relname_relid(choice->parent_name, get_rel_namespace(parent_table)) : InvalidOid;
}

/* Does nothing unless the same parents have a child afterwards, as often as before. */
static void
follow_parents(const List *choices)
{
	List	   *indexes = NIL;
	List	   *parents = NIL;
	List	   *before = NIL;
	List	   *after = NIL;
	ListCell   *cell;
	ListCell   *parent;

	foreach(cell, choices)
	{
		Oid			index = index_named(lfirst(cell));
		Oid			chosen = OidIsValid(index) ? chosen_parent(lfirst(cell), index) : InvalidOid;

		if (!OidIsValid(index) || chosen == parent_of(index) || index_state(index) != INDEX_VALID)
			continue;
		indexes = lappend_oid(indexes, index);
		parents = lappend_oid(parents, chosen);
		before = lappend_oid(before, parent_of(index));
	}
	after = list_copy(parents);
	list_sort(before, list_oid_cmp);
	list_sort(after, list_oid_cmp);
	if (!equal(before, after))
		return;

	foreach(cell, indexes)
		if (get_rel_relispartition(lfirst_oid(cell)))
			detach_index(lfirst_oid(cell));
	forboth(cell, indexes, parent, parents)
		if (OidIsValid(lfirst_oid(parent)))
			internal_query_run(psprintf("ALTER INDEX %s ATTACH PARTITION %s",
										qualified_name_of(lfirst_oid(parent)), qualified_name_of(lfirst_oid(cell))));
}

static void
follow_choices(void *argument)
{
	const DdlStatement *statement = argument;
	List	   *choices = read_choices(&statement->record);
	int			level = NewGUCNestLevel();

	fix_text_settings();
	follow_names(choices, new_indexes(&statement->effects));
	follow_parents(choices);
	AtEOXact_GUC(true, level);
}

void
index_choices_follow(DdlStatement *statement)
{
	if (ddl_record_constant(&statement->record, CONSTANTS_INDEXES, CHOICES_KEY) != NULL)
		schema_do_own_work(follow_choices, statement);
}
