/*
 * like_copies.c
 *	  Corrects what LIKE has copied on a replica; see the header.
 *
 * The record's effects name the indexes.  The rest is among its constants, which older nodes
 * ignore for these statements.
 *
 * Locks: only on objects that the statement has created.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_statistic_ext.h"
#include "commands/comment.h"
#include "nodes/parsenodes.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "base/util/relation_name.h"
#include "schema/common/schema_tables.h"
#include "schema/definitions/definition_text.h"
#include "schema/relations/like_copies.h"

/* Names of constants.  The first tells an empty list from a record of an earlier release. */
#define HAS_STATISTICS_LIST "listed statistics"
#define STATISTICS_FORMAT	"statistics %s"
#define COMMENT_FORMAT		"comment on %s %s"
#define INDEX_LIST			"listed indexes"	/* schema, name and definition of each */
#define INDEX_FIELDS		3

List *
like_clauses(Node *statement)
{
	List	   *clauses = NIL;
	ListCell   *cell;

	if (IsA(statement, TableLikeClause))
		return list_make1(statement);
	if (IsA(statement, CreateSchemaStmt))
		foreach(cell, ((CreateSchemaStmt *) statement)->schemaElts)
			clauses = list_concat(clauses, like_clauses(lfirst(cell)));
	if (IsA(statement, CreateStmt) || IsA(statement, CreateForeignTableStmt))
		foreach(cell, ((CreateStmt *) statement)->tableElts)
			clauses = list_concat(clauses, like_clauses(lfirst(cell)));
	return clauses;
}

static bool
includes(Node *statement, TableLikeOption option)
{
	ListCell   *cell;

	foreach(cell, like_clauses(statement))
		if ((lfirst_node(TableLikeClause, cell)->options & option) != 0)
			return true;
	return false;
}

static bool
is_index(const ObjectAddress *object)
{
	return object->classId == RelationRelationId && OidIsValid(IndexGetRelation(object->objectId, true));
}

/* ---- comments ---- */

typedef struct CommentTarget
{
	ObjectAddress object;
	char	   *constant;
} CommentTarget;

static List *
add_target(List *targets, ObjectAddress object)
{
	const char *identity = getObjectIdentity(&object, true);
	CommentTarget *target;

	if (identity == NULL)		/* already dropped */
		return targets;
	target = palloc(sizeof(CommentTarget));
	target->object = object;
	target->constant = psprintf(COMMENT_FORMAT, getObjectTypeDescription(&object, true),
								definition_plain_names(identity));
	return lappend(targets, target);
}

/* The new objects of the kinds whose comments LIKE copies. */
static List *
comment_targets(const DdlStatement *statement)
{
	List	   *targets = NIL;
	ListCell   *cell;

	if (!includes(statement->node, CREATE_TABLE_LIKE_COMMENTS))
		return NIL;
	foreach(cell, statement->effects.touched)
	{
		ObjectAddress object = *(ObjectAddress *) lfirst(cell);

		if (is_index(&object) || object.classId == ConstraintRelationId || object.classId == StatisticExtRelationId)
			targets = add_target(targets, object);
		else if (object.classId == RelationRelationId)
			for (AttrNumber column = 1; get_attname(object.objectId, column, true) != NULL; column++)
				targets = add_target(targets, (ObjectAddress) {RelationRelationId, object.objectId, column});
	}
	return targets;
}

/* ---- the origin ---- */

/*
 * A replica makes fewer copies if an index of the source is local to the origin, or is not live there: a
 * join or a resync clears indislive of an invalid unique index (replicated_table_bury_invalid_indexes()).
 * The definitions are printed with the session's settings, which replicas assume.
 */
static void
list_indexes(DdlStatement *statement)
{
	ListCell   *cell;

	foreach(cell, statement->effects.made)
	{
		Oid			index = ((ObjectAddress *) lfirst(cell))->objectId;

		if (!is_index(lfirst(cell)) || OidIsValid(get_index_constraint(index)))
			continue;
		ddl_record_add_constant(&statement->record, CONSTANTS_LIKE, INDEX_LIST,
								get_namespace_name(get_rel_namespace(index)));
		ddl_record_add_constant(&statement->record, CONSTANTS_LIKE, INDEX_LIST, get_rel_name(index));
		ddl_record_add_constant(&statement->record, CONSTANTS_LIKE, INDEX_LIST,
								TextDatumGetCString(DirectFunctionCall1(pg_get_indexdef, ObjectIdGetDatum(index))));
	}
}

void
like_copies_note(DdlStatement *statement)
{
	DdlRecord  *record = &statement->record;
	ListCell   *cell;

	if (includes(statement->node, CREATE_TABLE_LIKE_INDEXES))
		list_indexes(statement);
	if (includes(statement->node, CREATE_TABLE_LIKE_STATISTICS))
	{
		ddl_record_add_constant(record, CONSTANTS_LIKE, HAS_STATISTICS_LIST, "");
		foreach(cell, statement->effects.statistics)
			ddl_record_add_constant(record, CONSTANTS_LIKE,
									psprintf(STATISTICS_FORMAT, (char *) lfirst(cell)), "");
	}
	foreach(cell, comment_targets(statement))
	{
		const CommentTarget *target = lfirst(cell);
		char	   *comment = GetComment(target->object.objectId, target->object.classId, target->object.objectSubId);

		ddl_record_add_constant(record, CONSTANTS_LIKE, target->constant, comment != NULL ? comment : "");
	}
}

/* ---- a replica ---- */

List *
like_copies_missing_indexes(const DdlRecord *record)
{
	List	   *fields = ddl_record_constants(record, CONSTANTS_LIKE, INDEX_LIST);
	List	   *statements = NIL;

	for (int i = 0; i + INDEX_FIELDS <= list_length(fields); i += INDEX_FIELDS)
		if (ddl_effects_text_creates(record->effects, list_nth(fields, i + 1)) &&
			!OidIsValid(relation_in_schema(list_nth(fields, i), list_nth(fields, i + 1))))
			statements = lappend(statements, list_nth(fields, i + 2));
	return statements;
}

static bool
is_extra_statistics(const ObjectAddress *object, const DdlRecord *record)
{
	Datum		name;

	return object->classId == StatisticExtRelationId &&
		ddl_record_constant(record, CONSTANTS_LIKE, HAS_STATISTICS_LIST) != NULL &&
		ddl_object_column(StatisticExtRelationId, object->objectId,
						  Anum_pg_statistic_ext_stxname, &name) &&
		ddl_record_constant(record, CONSTANTS_LIKE,
							psprintf(STATISTICS_FORMAT, DatumGetCString(name))) == NULL;
}

static void
drop_objects(void *objects)
{
	performMultipleDeletions(objects, DROP_RESTRICT, PERFORM_DELETION_INTERNAL);
	CommandCounterIncrement();
}

static void
drop_extra_copies(DdlEffects *effects, const DdlRecord *record)
{
	ObjectAddresses *extra = new_object_addresses();
	ListCell   *cell;

	foreach(cell, effects->made)
	{
		const ObjectAddress *object = lfirst(cell);

		/* No constraint can be added concurrently, and a partition's index follows its parent's. */
		if (is_extra_statistics(object, record) ||
			(is_index(object) && !OidIsValid(get_index_constraint(object->objectId)) &&
			 ddl_effects_forget_extra(effects, object->objectId, record->effects) &&
			 !get_rel_relispartition(object->objectId)))
			add_exact_object_address(object, extra);
	}
	schema_do_own_work(drop_objects, extra);
}

void
like_copies_adapt(DdlStatement *statement)
{
	ListCell   *cell;

	if (like_clauses(statement->node) == NIL)
		return;
	drop_extra_copies(&statement->effects, &statement->record);
	foreach(cell, comment_targets(statement))
	{
		const CommentTarget *target = lfirst(cell);
		const char *comment = ddl_record_constant(&statement->record, CONSTANTS_LIKE, target->constant);

		if (comment != NULL)	/* an empty one removes the comment */
			CreateComments(target->object.objectId, target->object.classId, target->object.objectSubId, comment);
	}
	CommandCounterIncrement();
}
