/*
 * index_choices.c
 *	  Repeats the origin's choice of names and parents for indexes; see the header.
 *
 * Each index takes four of the record's constants, in the order of IndexChoice.
 * Any other difference is left to the comparison of effects and definitions.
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
#include "base/catalog/local_objects.h"
#include "base/util/fixed_settings.h"
#include "base/util/relation_name.h"
#include "schema/common/ddl_local.h"
#include "schema/common/schema_tables.h"
#include "schema/definitions/definition_text.h"
#include "schema/indexes/origin_validity.h"
#include "schema/indexes/referenced_indexes.h"
#include "schema/relations/index_choices.h"
#include "schema/relations/like_copies.h"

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
	Oid			constraint = get_index_constraint(index);

	definition = psprintf("%.*s%s", (int) (start - definition), definition, start + strlen(name));
	if (OidIsValid(constraint))
		definition = psprintf("%s %s", definition,
							  TextDatumGetCString(DirectFunctionCall1(pg_get_constraintdef,
																	  ObjectIdGetDatum(constraint))));
	return definition_plain_sql(definition);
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

static Form_pg_index
index_row(Oid index)
{
	HeapTuple	tuple = SearchSysCacheCopy1(INDEXRELID, ObjectIdGetDatum(index));

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for index %u", index);
	return (Form_pg_index) GETSTRUCT(tuple);
}

/* The indexes of a table that share their columns with another one.  Only those can match the same parent. */
static List *
twins_of(Oid relid)
{
	Relation	table = relation_open(relid, NoLock);
	List	   *rows = NIL;
	List	   *twins = NIL;
	ListCell   *one;
	ListCell   *other;

	foreach(one, RelationGetIndexList(table))
		if (!object_is_local(RelationRelationId, lfirst_oid(one)) && !is_leftover_name(get_rel_name(lfirst_oid(one))))
			rows = lappend(rows, index_row(lfirst_oid(one)));
	relation_close(table, NoLock);
	foreach(one, rows)
	{
		Form_pg_index row = lfirst(one);

		foreach(other, rows)
			if (one != other && datumIsEqual(PointerGetDatum(&row->indkey),
											 PointerGetDatum(&((Form_pg_index) lfirst(other))->indkey), false, -1))
				twins = list_append_unique_oid(twins, row->indexrelid);
	}
	return twins;
}

/* The tables whose indexes the statement may have attached.  It has locked them. */
static List *
affected_partitions(Node *statement, const List *indexes)
{
	List	   *tables = NIL;
	ListCell   *cell;
	ListCell   *child;

	foreach(cell, indexes)
	{
		if (get_rel_relispartition(lfirst_oid(cell)))
			tables = lappend_oid(tables, IndexGetRelation(lfirst_oid(cell), false));
		foreach(child, find_inheritance_children(lfirst_oid(cell), NoLock))
			tables = lappend_oid(tables, IndexGetRelation(lfirst_oid(child), false));
	}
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
	bool		has_like = like_clauses(statement->node) != NIL;
	List	   *indexes = NIL;
	int			level;
	ListCell   *cell;

	origin_validity_note(statement, made);
	foreach(cell, made)
		if (has_like || get_rel_relispartition(lfirst_oid(cell)))
			indexes = lappend_oid(indexes, lfirst_oid(cell));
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

/* What has the name on this node, if anything. */
static Oid
relation_named(const IndexChoice *choice)
{
	return relation_in_schema(choice->schema_name, choice->name);
}

/* A constraint follows its index. */
static void
rename_index(Oid index, const char *name)
{
	RenameRelationInternal(index, name, true, true);
	CommandCounterIncrement();
}

/* If another new index has the name, it gets this one's. */
static void
give_name(DdlEffects *effects, Oid index, const char *name, Oid holder)
{
	char	   *old_name = get_rel_name(index);

	if (OidIsValid(holder))
		rename_index(holder, ChooseRelationName(name, NULL, "swap", get_rel_namespace(holder), true));
	rename_index(index, name);
	if (OidIsValid(holder))
	{
		rename_index(holder, old_name);
		return;
	}
	ddl_effects_rename(effects, old_name, name);
	if (OidIsValid(get_index_constraint(index)))
		ddl_effects_rename(effects, old_name, name);
}

typedef struct NewIndex
{
	Oid			oid;
	char	   *definition;
} NewIndex;

/* Removes an index with the chosen definition from the list, and returns it.  `only` may be InvalidOid. */
static Oid
take_index(List **unsettled, const IndexChoice *choice, Oid only)
{
	ListCell   *cell;

	foreach(cell, *unsettled)
	{
		const NewIndex *index = lfirst(cell);

		if ((!OidIsValid(only) || index->oid == only) && strcmp(index->definition, choice->definition) == 0)
		{
			*unsettled = list_delete_cell(*unsettled, cell);
			return index->oid;
		}
	}
	return InvalidOid;
}

/* Changes only the indexes that the statement has created, which may include copies of local ones. */
static void
follow_names(const List *choices, DdlEffects *effects, const char *origin_effects)
{
	List	   *made = new_indexes(effects);
	List	   *unsettled = NIL;
	List	   *wrong = NIL;
	ListCell   *cell;

	foreach(cell, made)
	{
		NewIndex   *index = palloc(sizeof(NewIndex));

		*index = (NewIndex) {lfirst_oid(cell), definition_without_name(lfirst_oid(cell))};
		unsettled = lappend(unsettled, index);
	}
	foreach(cell, choices)
	{
		Oid			holder = relation_named(lfirst(cell));

		if (!OidIsValid(holder) || !OidIsValid(take_index(&unsettled, lfirst(cell), holder)))
			wrong = lappend(wrong, lfirst(cell));
	}
	foreach(cell, wrong)
	{
		const IndexChoice *choice = lfirst(cell);
		Oid			holder = relation_named(choice);
		bool		is_local = OidIsValid(holder) && object_is_local(RelationRelationId, holder);
		Oid			index;

		if (!ddl_effects_text_creates(origin_effects, choice->name) ||
			(OidIsValid(holder) && !is_local && !list_member_oid(made, holder)))
			continue;
		index = take_index(&unsettled, choice, InvalidOid);
		if (!OidIsValid(index) || index == holder)
			continue;
		if (is_local)
			ddl_set_local_aside(choice->name);
		give_name(effects, index, choice->name, is_local ? InvalidOid : holder);
	}
}

/* ---- a replica: parents ---- */

/* As ATTACH and DETACH PARTITION do it.  The index is either attached or detached. */
static void
set_parent(Oid index, Oid parent)
{
	Relation	relation = index_open(index, AccessExclusiveLock);
	Oid			constraint = get_index_constraint(index);
	Oid			parent_constraint = get_index_constraint(OidIsValid(parent) ? parent : parent_of(index));

	IndexSetParentIndex(relation, parent);
	if (OidIsValid(constraint) && OidIsValid(parent_constraint))
		ConstraintSetParentConstraint(constraint, OidIsValid(parent) ? parent_constraint : InvalidOid,
									  relation->rd_index->indrelid);
	index_close(relation, NoLock);
	CommandCounterIncrement();
}

typedef struct Move
{
	Oid			table;
	Oid			index;
	Oid			source;			/* its parent here, or InvalidOid */
	Oid			target;			/* and on the origin */
} Move;

static List *
list_moves(const List *choices)
{
	List	   *moves = NIL;
	ListCell   *cell;

	foreach(cell, choices)
	{
		const IndexChoice *choice = lfirst(cell);
		Move	   *move = palloc(sizeof(Move));

		move->index = relation_named(choice);
		move->table = IndexGetRelation(move->index, true);
		if (!OidIsValid(move->table) || !get_rel_relispartition(move->table))
			continue;
		move->source = parent_of(move->index);
		move->target = get_relname_relid(choice->parent_name, get_rel_namespace(parent_of(move->table)));
		if (move->source != move->target)
			moves = lappend(moves, move);
	}
	return moves;
}

/* Does nothing unless each parent has a child on this table before and after. */
static void
exchange_parents(const List *moves)
{
	List	   *sources = NIL;
	List	   *targets = NIL;
	ListCell   *cell;

	foreach(cell, moves)
	{
		sources = lappend_oid(sources, ((Move *) lfirst(cell))->source);
		targets = lappend_oid(targets, ((Move *) lfirst(cell))->target);
	}
	list_sort(sources, list_oid_cmp);
	list_sort(targets, list_oid_cmp);
	if (!equal(sources, targets))
		return;

	foreach(cell, moves)
		if (OidIsValid(((Move *) lfirst(cell))->source))
			set_parent(((Move *) lfirst(cell))->index, InvalidOid);
	foreach(cell, moves)
	{
		const Move *move = lfirst(cell);

		if (!OidIsValid(move->target))
			continue;
		set_parent(move->index, move->target);
		if (index_row(move->index)->indisunique)
			referenced_indexes_follow_parent(move->index);
	}
}

static void
follow_parents(const List *choices)
{
	List	   *moves = list_moves(choices);
	ListCell   *cell;

	while (moves != NIL)
	{
		Oid			table = ((Move *) linitial(moves))->table;
		List	   *of_table = NIL;

		foreach(cell, moves)
			if (((Move *) lfirst(cell))->table == table)
			{
				of_table = lappend(of_table, lfirst(cell));
				moves = foreach_delete_current(moves, cell);
			}
		exchange_parents(of_table);
	}
}

static void
follow_choices(void *argument)
{
	DdlStatement *statement = argument;
	List	   *choices = read_choices(&statement->record);
	int			level = NewGUCNestLevel();

	fix_text_settings();
	follow_names(choices, &statement->effects, statement->record.effects);
	follow_parents(choices);
	AtEOXact_GUC(true, level);
}

void
index_choices_follow(DdlStatement *statement)
{
	if (ddl_record_constant(&statement->record, CONSTANTS_INDEXES, CHOICES_KEY) != NULL)
		schema_do_own_work(follow_choices, statement);
	origin_validity_finish(statement);
}
