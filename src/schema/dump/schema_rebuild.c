/*
 * schema_rebuild.c
 *	  Replaces the definitions of a replicated schema with a donor's; see the header.
 *
 * The replicated objects are dropped and the donor's script is run.  The exception is the set of kept
 * objects: those that local objects depend on, directly or not, and whose entry in this node's dump
 * equals the donor's, as do the entries of all that they depend on in turn.  No kept object depends on
 * a dropped one, so DROP CASCADE cannot reach it, and its entry is left out of the script.
 *
 * Indexes, triggers, policies and keys have entries of their own, and are replaced on a kept table like
 * any other object.  Owners, privileges and comments are set again.  A kept table is emptied, because
 * its old rows might violate a new constraint; the resync copies the rows afterwards.
 *
 * A copy in steps (copy_steps.h) that resumes keeps more: each unchanged table with its rows, indexes
 * and constraints.  It empties only the tables whose old rows a statement of the script would check.
 *
 * An attempt that fails later, in the rows or in the check against the donor's catalogs, may have failed
 * on something that it kept.  The next one then keeps nothing.
 *
 * Locks: what DROP and CREATE take.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_attrdef.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_type.h"
#include "lib/stringinfo.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "base/catalog/local_objects.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/catalog/unfinished_copy.h"
#include "base/node/former_member.h"
#include "base/util/attempt.h"
#include "base/util/fixed_settings.h"
#include "base/util/internal_query.h"
#include "schema/common/ddl_effects.h"
#include "schema/common/local_extensions.h"
#include "schema/common/schema_script.h"
#include "schema/common/schema_tables.h"
#include "schema/common/security_labels.h"
#include "schema/definitions/toast_check.h"
#include "schema/dump/column_order.h"
#include "schema/dump/copy_steps.h"
#include "schema/dump/schema_apply.h"
#include "schema/dump/schema_dump.h"
#include "schema/dump/schema_rebuild.h"
#include "schema/dump/script_details.h"
#include "schema/relations/local_rows.h"
#include "schema/replay/ddl_run.h"

/* In queries an object is one bigint, so that sets of objects are plain arrays. */
#define KEY(class_id, object_id) "(" class_id "::oid::int8 << 32 | " object_id "::int8)"
#define DEPENDENT KEY("d.classid", "d.objid")
#define REFERENCED KEY("d.refclassid", "d.refobjid")

#define MOST_LISTED_BYTES 400

typedef struct LocalObject
{
	ObjectAddress address;
	char	   *description;
	bool		is_shared;		/* a part of a marked table, which the resync restores */
	bool		has_data;
} LocalObject;

typedef struct Rebuild
{
	const SchemaRecord *record;
	bool		is_trial;		/* nothing is created */
	SchemaScript *theirs;
	SchemaScript *ours;			/* NULL: nothing is kept */
	List	   *locals;			/* LocalObject * */
	int64	   *kept;			/* their keys, sorted */
	int			kept_count;
	char	   *kept_keys;
	char	   *dumped_keys;	/* of the objects that have an entry in our script */
} Rebuild;

static bool has_kept = false;	/* this attempt of a copy may have kept definitions */
static bool keeps_nothing = false;	/* because the last attempt did, and failed */

static ObjectAddress
address_at(const List *texts, int position)
{
	ObjectAddress object = {atooid(list_nth(texts, position)), atooid(list_nth(texts, position + 1)), 0};

	return object;
}

static void
append_key(StringInfo keys, Oid class_id, Oid object_id)
{
	appendStringInfo(keys, "%s" UINT64_FORMAT, keys->len > 0 ? "," : "", (uint64) class_id << 32 | object_id);
}

static int
compare_keys(const void *left, const void *right)
{
	int64		one = *(const int64 *) left;
	int64		other = *(const int64 *) right;

	return (one > other) - (one < other);
}

static int64
key_of(const ObjectAddress *object)
{
	return (int64) ((uint64) object->classId << 32 | object->objectId);
}

static bool
is_kept(const Rebuild *rebuild, const ObjectAddress *object)
{
	int64		key = key_of(object);

	return rebuild->kept_count > 0 &&
		bsearch(&key, rebuild->kept, rebuild->kept_count, sizeof(int64), compare_keys) != NULL;
}

/* ---- local objects ---- */

/* Objects and columns that depend on something, and are neither internal nor an extension's. */
static const char dependents_query[] =
	"SELECT DISTINCT classid, objid, objsubid FROM pg_depend AS d"
	" WHERE objid >= 16384"
	" AND classid NOT IN ('pg_extension'::regclass, 'pg_amop'::regclass, 'pg_amproc'::regclass)"
	" AND NOT EXISTS (SELECT FROM pg_depend AS o WHERE o.classid = d.classid AND o.objid = d.objid"
	"  AND (o.deptype = 'e' OR (o.deptype = 'i' AND o.objsubid = 0)))";

/* Is it outside of what the donor's script creates? */
static bool
is_local(const ObjectAddress *object, const char *schema_name)
{
	Oid			schema = ddl_schema_of(object->classId, object->objectId);
	Oid			relid = ddl_relation_of(object->classId, object->objectId);

	if (!OidIsValid(schema))
		return schema_name[0] != '\0' || object_is_of_local_extension(object->classId, object->objectId);
	if (isAnyTempNamespace(schema) || IsToastNamespace(schema) || schema == get_namespace_oid("quorum", false))
		return false;
	if (object_is_local(NamespaceRelationId, schema) ||
		(schema_name[0] != '\0' && schema != get_namespace_oid(schema_name, true)))
		return true;
	if (!OidIsValid(relid))
		return false;

	/* An index that was added to a local table has no label of its own. */
	return object_is_local(RelationRelationId, relid) ||
		object_is_local(RelationRelationId, IndexGetRelation(relid, true));
}

/* Is it a part of a marked table or of another replicated schema, so that the donor has it too? */
static bool
is_shared(const ObjectAddress *object)
{
	Oid			schema = ddl_schema_of(object->classId, object->objectId);
	Oid			relid = ddl_relation_of(object->classId, object->objectId);
	const FormerMember *record;

	if (ddl_is_shared_part(object->classId, object->objectId))
		return true;
	if (OidIsValid(schema) && schema_is_replicated(schema) && !is_local(object, ""))
		return true;

	/* During a rejoin, the replicated tables are ordinary ones. */
	record = former_member_get();
	return record != NULL && record->is_rejoining && list_member_oid(record->tables, relid) &&
		(object->objectSubId != 0 || object->classId == AttrDefaultRelationId ||
		 object->classId == ConstraintRelationId);
}

static List *
list_local_objects(const char *schema_name)
{
	List	   *found = internal_query_texts(dependents_query, 0, NULL, NULL);
	List	   *locals = NIL;

	for (int i = 0; i < list_length(found); i += 3)
	{
		LocalObject *local = palloc0(sizeof(LocalObject));

		local->address = address_at(found, i);
		local->address.objectSubId = atoi(list_nth(found, i + 2));
		if (!is_local(&local->address, schema_name))
			continue;
		local->description = getObjectDescription(&local->address, true);
		local->is_shared = local->description != NULL && is_shared(&local->address);
		local->has_data = local->address.classId == RelationRelationId &&
			get_rel_relkind(local->address.objectId) == RELKIND_RELATION;
		if (local->description != NULL)
			locals = lappend(locals, local);
	}
	return locals;
}

/* Such a table is replicated, but like a local object it is kept if its definition has not changed. */
static List *
list_local_rows(void)
{
	List	   *locals = NIL;
	ListCell   *cell;

	foreach(cell, local_rows_nonempty_tables())
	{
		LocalObject *local = palloc0(sizeof(LocalObject));

		ObjectAddressSet(local->address, RelationRelationId, lfirst_oid(cell));
		local->description = psprintf("rows of %s", getObjectDescription(&local->address, false));
		local->has_data = true;
		locals = lappend(locals, local);
	}
	return locals;
}

static bool
still_exists(const ObjectAddress *object)
{
	if (object->objectSubId != 0)
		return OidIsValid(get_atttype(object->objectId, (AttrNumber) object->objectSubId));
	return getObjectDescription(object, true) != NULL;
}

void
schema_rebuild_refuse_drop(const char *objects)
{
	ereport(ERROR,
			(errcode(ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST),
			 errmsg("a resync would drop local objects: %s", objects),
			 errhint("No other node has these objects. Save what you need of them, and call "
						 "quorum.resync(drop_local_objects => true), which DELETES them.")));
}

static void
report_dropped(const List *locals, LocalLoss allowed)
{
	StringInfoData refused;
	ListCell   *cell;

	initStringInfo(&refused);
	foreach(cell, locals)
	{
		const LocalObject *local = lfirst(cell);

		if (local->is_shared || still_exists(&local->address))
			continue;
		if (allowed == LOCAL_LOSS_NONE || (allowed == LOCAL_LOSS_DEFINITIONS && local->has_data))
			appendStringInfo(&refused, "%s%s", refused.len > 0 ? ", " : "", local->description);
		else
			ereport(WARNING,
					(errmsg("resync dropped local %s", local->description),
					 errdetail("A replicated object that it depended on was dropped or had to be created again."),
					 errhint("Create the object again on this node if it is still needed.")));

		/* A long list would push the hint out of quorum.status. */
		if (refused.len > MOST_LISTED_BYTES)
		{
			appendStringInfoString(&refused, ", ...");
			break;
		}
	}
	if (refused.len > 0)
		schema_rebuild_refuse_drop(refused.data);
}

/* ---- what is kept ---- */

/*
 * The arguments are the keys of the local objects, of the objects that have an entry, and of those that
 * have changed.  An object needs what it depends on, and also its parts: what is internal to it or is
 * printed within its entry, the copies of a partitioned index or trigger, and the members of an
 * extension.  A CHECK constraint is always a part, because children inherit it.
 */
static const char kept_query[] =
	"WITH RECURSIVE needs (object, other) AS MATERIALIZED ("
	"SELECT " DEPENDENT ", " REFERENCED " FROM pg_depend AS d WHERE refclassid <> 'pg_namespace'::regclass"
	" UNION SELECT " REFERENCED ", " DEPENDENT " FROM pg_depend AS d WHERE deptype IN ('i', 'P', 'e')"
	"  OR (deptype = 'a' AND classid IN ('pg_attrdef'::regclass, 'pg_constraint'::regclass,"
	"   'pg_amop'::regclass, 'pg_amproc'::regclass) AND " DEPENDENT " NOT IN (SELECT unnest($2::int8[])))"
	"  OR (deptype = 'a' AND classid = 'pg_constraint'::regclass"
	"   AND objid IN (SELECT oid FROM pg_constraint WHERE contype IN ('c', 'n')))),"
	" needed (object) AS (SELECT unnest($1::int8[]) UNION SELECT other FROM needed JOIN needs USING (object)),"
	" stale (other) AS (SELECT unnest($3::int8[]) UNION SELECT object FROM stale JOIN needs USING (other))"
	" SELECT object >> 32, object & 4294967295 FROM (TABLE needed EXCEPT TABLE stale) AS kept";

/* pg_dump does not print versions; schema_dump() does, before the definitions. */
static const char updated_extensions_query[] =
	"SELECT oid FROM pg_extension WHERE extname NOT IN ('pg_quorum', 'plpgsql') AND NOT EXISTS ("
	"SELECT FROM string_to_table($1, E'\\n') AS line"
	" WHERE strpos(line, format('CREATE EXTENSION IF NOT EXISTS %I ', extname)) > 0"
	" AND strpos(line, format('VERSION %L CASCADE;', extversion)) > 0)";

/*
 * Some entries have no OID because they only alter a relation: OWNED BY, ATTACH PARTITION, ENABLE ROW
 * LEVEL SECURITY.  They count as a part of that relation's definition.
 */
static void
find_altered_relation(ScriptEntry *entry)
{
	Node	   *node = ((DumpedStatement *) linitial(entry->statements))->parsed->stmt;
	RangeVar   *relation = NULL;

	if (IsA(node, AlterSeqStmt))
		relation = ((AlterSeqStmt *) node)->sequence;
	else if (IsA(node, AlterTableStmt))
	{
		AlterTableCmd *command = linitial_node(AlterTableCmd, ((AlterTableStmt *) node)->cmds);

		relation = command->subtype == AT_AttachPartition ?
			castNode(PartitionCmd, command->def)->name : ((AlterTableStmt *) node)->relation;
	}
	if (relation != NULL)
		ObjectAddressSet(entry->object, RelationRelationId, RangeVarGetRelid(relation, NoLock, false));
}

/* The first command of an ALTER TABLE, or NULL.  pg_dump prints only one. */
static const AlterTableCmd *
command_of(const DumpedStatement *statement)
{
	Node	   *node = statement->parsed->stmt;

	return IsA(node, AlterTableStmt) ? linitial_node(AlterTableCmd, ((AlterTableStmt *) node)->cmds) : NULL;
}

/*
 * ATTACH PARTITION would create the partition's copy of a kept index, and the script creates it too.  It
 * would demand a copy of a kept NOT VALID constraint, which the script adds only later.
 */
static void
add_parts_of_growing_parents(const Rebuild *rebuild, StringInfo changed)
{
	ListCell   *cell;
	ListCell   *index;
	ListCell   *constraint;

	foreach(cell, rebuild->theirs->sorted)
	{
		const DumpedStatement *last = llast(((ScriptEntry *) lfirst(cell))->statements);
		const AlterTableCmd *command = command_of(last);
		Oid			relid;
		Relation	parent;

		if (command == NULL || command->subtype != AT_AttachPartition ||
			schema_script_find(rebuild->ours, lfirst(cell)) != NULL)
			continue;
		relid = RangeVarGetRelid(((AlterTableStmt *) last->parsed->stmt)->relation, NoLock, true);
		if (get_rel_relkind(relid) != RELKIND_PARTITIONED_TABLE)
			continue;
		parent = table_open(relid, AccessShareLock);
		foreach(index, RelationGetIndexList(parent))
			append_key(changed, RelationRelationId, lfirst_oid(index));
		table_close(parent, AccessShareLock);
		foreach(constraint, internal_query_texts("SELECT oid FROM pg_constraint WHERE conrelid = $1 AND NOT convalidated",
												 OID_PARAMETER(relid)))
			append_key(changed, ConstraintRelationId, atooid(lfirst(constraint)));
	}
}

/* Everything else is cheap to create again. */
static bool
belongs_to_table(const ObjectAddress *object)
{
	char		kind = object->classId == RelationRelationId ? get_rel_relkind(object->objectId) : '\0';

	return object->classId == ConstraintRelationId || object->classId == AttrDefaultRelationId ||
		kind == RELKIND_RELATION || kind == RELKIND_PARTITIONED_TABLE || kind == RELKIND_INDEX ||
		kind == RELKIND_PARTITIONED_INDEX || kind == RELKIND_SEQUENCE;
}

static void
add_other_changes(const Rebuild *rebuild, StringInfo changed)
{
	const char *script = rebuild->record->script;
	ListCell   *cell;

	foreach(cell, column_order_differences(column_orders_in(rebuild->theirs->statements)))
		append_key(changed, RelationRelationId, lfirst_oid(cell));
	foreach(cell, toast_check_damaged(rebuild->record->schema_name))
		append_key(changed, RelationRelationId, lfirst_oid(cell));

	/* PostgreSQL refuses any ALTER TABLE of a partition that is pending detach, even the script's OWNER TO. */
	foreach(cell, internal_query_oids("SELECT inhrelid FROM pg_inherits WHERE inhdetachpending"))
		append_key(changed, RelationRelationId, lfirst_oid(cell));
	if (copy_is_in_steps())
		add_parts_of_growing_parents(rebuild, changed);
	if (rebuild->record->schema_name[0] == '\0')
		foreach(cell, internal_query_texts(updated_extensions_query,
										   TEXT_PARAMETER(pnstrdup(script, schema_dump_definitions(script) - script))))
			append_key(changed, ExtensionRelationId, atooid(lfirst(cell)));
}

static void
choose_kept(Rebuild *rebuild)
{
	StringInfoData locals, dumped, changed, kept;
	Oid			types[3] = {TEXTOID, TEXTOID, TEXTOID};
	Datum		values[3];
	List	   *found;
	ListCell   *cell;

	initStringInfo(&locals);
	initStringInfo(&dumped);
	initStringInfo(&changed);
	initStringInfo(&kept);
	foreach(cell, rebuild->locals)
		append_key(&locals, ((LocalObject *) lfirst(cell))->address.classId,
				   ((LocalObject *) lfirst(cell))->address.objectId);
	foreach(cell, rebuild->ours->sorted)
	{
		ScriptEntry *entry = lfirst(cell);

		if (entry->definition[0] == '\0')
			continue;
		if (!OidIsValid(entry->object.classId))
			find_altered_relation(entry);
		append_key(&dumped, entry->object.classId, entry->object.objectId);
		if (copy_is_in_steps() && belongs_to_table(&entry->object))
			append_key(&locals, entry->object.classId, entry->object.objectId);
		if (schema_script_find(rebuild->theirs, entry) == NULL)
			append_key(&changed, entry->object.classId, entry->object.objectId);
	}
	add_other_changes(rebuild, &changed);
	values[0] = CStringGetTextDatum(psprintf("{%s}", locals.data));
	rebuild->dumped_keys = psprintf("{%s}", dumped.data);
	values[1] = CStringGetTextDatum(rebuild->dumped_keys);
	values[2] = CStringGetTextDatum(psprintf("{%s}", changed.data));
	found = internal_query_texts(kept_query, 3, types, values);
	rebuild->kept = palloc(sizeof(int64) * list_length(found));
	for (int i = 0; i < list_length(found); i += 2)
	{
		ObjectAddress object = address_at(found, i);

		rebuild->kept[rebuild->kept_count++] = key_of(&object);
		append_key(&kept, object.classId, object.objectId);
	}
	qsort(rebuild->kept, rebuild->kept_count, sizeof(int64), compare_keys);
	rebuild->kept_keys = psprintf("{%s}", kept.data);
}

/* ---- dropping ---- */

/*
 * Everything but local objects and the members of extensions.  Extensions themselves are dropped only
 * with the whole database, whose script has them; never pg_quorum, which each database has.
 */
static const char contents_query[] =
	"SELECT d.classid, d.objid FROM pg_depend AS d WHERE d.refclassid = 'pg_namespace'::regclass AND d.deptype = 'n'"
	" AND d.refobjid IN (SELECT oid FROM pg_namespace WHERE nspname = $1 OR ($1 = '' AND nspname !~ '^pg_' AND nspname NOT IN ('quorum', 'information_schema')))"
	" AND (d.classid <> 'pg_extension'::regclass OR ($1 = '' AND d.objid NOT IN (SELECT oid FROM pg_extension WHERE extname = 'pg_quorum')))"
	" AND NOT EXISTS (SELECT FROM pg_depend AS e WHERE e.classid = d.classid AND e.objid = d.objid AND e.deptype = 'e')"
	" AND NOT EXISTS (SELECT FROM pg_seclabel AS l WHERE l.provider = '" LOCAL_OBJECT_PROVIDER "' AND (l.classoid, l.objoid) IN ((d.classid, d.objid), (d.refclassid, d.refobjid)))";

/* Of the database, what has no schema, the extensions in pg_catalog, and empty schemas. */
static const char others_query[] =
	"SELECT o.classid::oid, o.objid FROM (SELECT 'pg_foreign_data_wrapper'::regclass AS classid, oid AS objid FROM pg_foreign_data_wrapper UNION ALL SELECT 'pg_foreign_server'::regclass, oid FROM pg_foreign_server"
	" UNION ALL SELECT 'pg_event_trigger'::regclass, oid FROM pg_event_trigger UNION ALL SELECT 'pg_publication'::regclass, oid FROM pg_publication"
	" UNION ALL SELECT 'pg_cast'::regclass, oid FROM pg_cast UNION ALL SELECT 'pg_transform'::regclass, oid FROM pg_transform UNION ALL SELECT 'pg_language'::regclass, oid FROM pg_language"
	" UNION ALL SELECT tableoid, oid FROM pg_extension WHERE extnamespace = 'pg_catalog'::regnamespace"
	"  AND extname NOT IN ('pg_quorum', 'plpgsql')"
	" UNION ALL SELECT 'pg_am'::regclass, oid FROM pg_am UNION ALL SELECT 'pg_namespace'::regclass, n.oid FROM pg_namespace AS n WHERE nspname !~ '^pg_'"
	"  AND NOT EXISTS (SELECT FROM pg_depend AS d WHERE d.refclassid = 'pg_namespace'::regclass AND d.refobjid = n.oid"
	"   AND d.classid NOT IN ('pg_default_acl'::regclass, 'pg_publication_namespace'::regclass))) AS o"
	" WHERE o.objid >= 16384 AND NOT EXISTS (SELECT FROM pg_depend AS e WHERE e.classid = o.classid AND e.objid = o.objid AND e.deptype = 'e')"
	" AND NOT EXISTS (SELECT FROM pg_seclabel AS l WHERE l.provider = '" LOCAL_OBJECT_PROVIDER "' AND l.classoid = o.classid AND l.objoid = o.objid)";

/*
 * The indexes, triggers and so on of kept objects ($1).  Only what a script creates again may go: the
 * objects that have an entry ($2), and the invalid indexes, which follow the entries.  The index of a
 * TOAST table and the triggers that capture the rows are neither.
 */
static const char attachments_query[] =
	"SELECT DISTINCT classid, objid FROM pg_depend AS d WHERE deptype = 'a' AND " REFERENCED " IN (SELECT unnest($1::int8[]))"
	" AND refobjid >= 16384 AND (" DEPENDENT " IN (SELECT unnest($2::int8[]))"
	"  OR (classid = 'pg_class'::regclass AND objid IN (SELECT indexrelid FROM pg_index"
	"   JOIN pg_class AS c ON c.oid = indrelid WHERE NOT indisvalid AND c.relkind <> 't')))"
	" AND NOT EXISTS (SELECT FROM pg_depend AS o WHERE o.classid = d.classid AND o.objid = d.objid"
	"  AND o.deptype IN ('i', 'P') AND o.objsubid = 0)";

static void
drop_objects(ObjectAddresses *objects)
{
	DdlEffects	effects;

	ddl_effects_begin(&effects, NULL);
	PG_TRY();
	{
		performMultipleDeletions(objects, DROP_CASCADE, PERFORM_DELETION_QUIETLY);
		CommandCounterIncrement();
	}
	PG_FINALLY();
	{
		ddl_effects_end(&effects);
	}
	PG_END_TRY();
	schema_tables_forget(effects.dropped_tables, NIL);
	free_object_addresses(objects);
}

/*
 * Plain tables go first, so that the cascade from a parent, a type or an extension does not lock
 * thousands of them in one step.
 */
static void
drop_unless_kept(const Rebuild *rebuild, List *found)
{
	ObjectAddresses *objects = new_object_addresses();

	for (int pass = 0; pass < 2; pass++)
		for (int i = 0; i < list_length(found); i += 2)
		{
			ObjectAddress object = address_at(found, i);
			bool		is_table = object.classId == RelationRelationId &&
				get_rel_relkind(object.objectId) == RELKIND_RELATION;

			if (is_table != (pass == 0) || is_kept(rebuild, &object) || !still_exists(&object) ||
				is_local(&object, rebuild->record->schema_name))
				continue;
			add_exact_object_address(&object, objects);

			/* The first commit must include the script's roles, and the labels on this node's own. */
			if (!copy_step_is_full() || !copy_steps_are_unfinished())
				continue;
			drop_objects(objects);
			copy_step_commit();
			objects = new_object_addresses();
		}
	drop_objects(objects);
}

static void
drop_contents(const Rebuild *rebuild)
{
	const char *name = rebuild->record->schema_name;
	List	   *found = internal_query_texts(contents_query, TEXT_PARAMETER(name));

	if (rebuild->ours != NULL)
	{
		Oid			types[2] = {TEXTOID, TEXTOID};
		Datum		keys[2] = {CStringGetTextDatum(rebuild->kept_keys), CStringGetTextDatum(rebuild->dumped_keys)};

		found = list_concat(found, internal_query_texts(attachments_query, 2, types, keys));
	}
	drop_unless_kept(rebuild, found);
	if (name[0] == '\0')
		drop_unless_kept(rebuild, internal_query_texts(others_query, 0, NULL, NULL));
}

/* ---- preparing what is kept ---- */

/* Turns GRANT into REVOKE and the reverse, and makes COMMENT and SECURITY LABEL remove their text. */
static void
undo_property(const DumpedStatement *statement)
{
	RawStmt    *undo = copyObject(statement->parsed);

	if (IsA(undo->stmt, GrantStmt))
	{
		GrantStmt  *grant = (GrantStmt *) undo->stmt;

		grant->is_grant = !grant->is_grant;
		grant->grant_option = false;
		grant->behavior = DROP_CASCADE;
	}
	else if (IsA(undo->stmt, CommentStmt))
		((CommentStmt *) undo->stmt)->comment = NULL;
	else if (IsA(undo->stmt, SecLabelStmt))
	{
		((SecLabelStmt *) undo->stmt)->label = NULL;
		security_labels_allow((SecLabelStmt *) undo->stmt);
	}
	else
		return;
	ddl_run_parsed(undo, statement->text);
}

/* The donor's script assumes the privileges of a new object, and no comment. */
static void
undo_changed_properties(void *argument)
{
	const Rebuild *rebuild = argument;
	ListCell   *cell;

	fix_text_settings();
	foreach(cell, rebuild->ours->sorted)
	{
		const ScriptEntry *entry = lfirst(cell);

		if (entry->definition[0] == '\0' && schema_script_find(rebuild->theirs, entry) == NULL)
			for (int i = list_length(entry->statements) - 1; i >= 0; i--)
				undo_property(list_nth(entry->statements, i));
	}
}

/* The replicated ones.  The resync registers them again, as it does the tables that are new. */
static List *
list_kept_tables(const Rebuild *rebuild)
{
	List	   *relids = NIL;
	ListCell   *cell;

	foreach(cell, rebuild->ours->sorted)
	{
		const ObjectAddress *object = &((ScriptEntry *) lfirst(cell))->object;

		if (object->classId == RelationRelationId && is_kept(rebuild, object) &&
			replicated_table_by_relid(object->objectId) != NULL)
			relids = list_append_unique_oid(relids, object->objectId);
	}
	return relids;
}

static bool
entry_is_kept(const Rebuild *rebuild, const ScriptEntry *theirs)
{
	const ScriptEntry *own = rebuild->ours != NULL ? schema_script_find(rebuild->ours, theirs) : NULL;

	return own != NULL && is_kept(rebuild, &own->object);
}

/* The tables whose rows the statement checks, or computes something from.  They need not exist. */
static List *
tables_checked_by(const DumpedStatement *statement)
{
	Node	   *node = statement->parsed->stmt;
	const AlterTableCmd *command = command_of(statement);

	if (IsA(node, IndexStmt))
	{
		const IndexStmt *index = (IndexStmt *) node;
		bool		can_fail = index->unique || index->whereClause != NULL;
		ListCell   *cell;

		foreach(cell, index->indexParams)
			can_fail |= lfirst_node(IndexElem, cell)->expr != NULL;
		return can_fail ? list_make1(index->relation) : NIL;
	}
	if (command != NULL && command->subtype == AT_AddConstraint)
		return list_make1(((AlterTableStmt *) node)->relation);
	if (command != NULL && command->subtype == AT_AttachPartition)
		return list_make2(((AlterTableStmt *) node)->relation, castNode(PartitionCmd, command->def)->name);
	return NIL;
}

/* Rows of an earlier attempt need not satisfy a constraint that was added since. */
static void
empty_checked_tables(const Rebuild *rebuild)
{
	List	   *relids = NIL;
	ListCell   *entry;
	ListCell   *cell;
	ListCell   *table;

	foreach(entry, rebuild->theirs->entries)
		if (!entry_is_kept(rebuild, lfirst(entry)))
			foreach(cell, ((ScriptEntry *) lfirst(entry))->statements)
				foreach(table, tables_checked_by(lfirst(cell)))
					relids = lappend_oid(relids, RangeVarGetRelid(lfirst(table), NoLock, true));
	list_sort(relids, list_oid_cmp);
	list_deduplicate_oid(relids);
	foreach(cell, relids)
	{
		if (!OidIsValid(lfirst_oid(cell)))
			continue;
		foreach(table, find_all_inheritors(lfirst_oid(cell), NoLock, NULL))
		{
			/* Rows that are local cannot be copied again. */
			if (replicated_table_by_relid(lfirst_oid(table)) != NULL)
				schema_table_empty(lfirst_oid(table));
			copy_step_commit_if_full();
		}
	}
}

/* ---- creating ---- */

static char *
script_without_kept(const Rebuild *rebuild)
{
	const char *whole = rebuild->record->script;
	StringInfoData script;
	ListCell   *entry;
	ListCell   *cell;

	initStringInfo(&script);
	appendBinaryStringInfo(&script, whole, (int) (schema_dump_definitions(whole) - whole));
	foreach(entry, rebuild->theirs->entries)
	{
		bool		is_here = entry_is_kept(rebuild, lfirst(entry));

		foreach(cell, ((ScriptEntry *) lfirst(entry))->statements)
		{
			const DumpedStatement *statement = lfirst(cell);

			if (!is_here || statement->role != SCRIPT_DEFINITION)
				appendStringInfo(&script, "%s;\n", statement->text);
		}
	}
	return script.data;
}

static void
replace_definitions(void *argument)
{
	Rebuild    *rebuild = argument;
	SchemaRecord record = *rebuild->record;
	List	   *kept_tables = NIL;
	ListCell   *cell;

	if (rebuild->ours != NULL)
	{
		choose_kept(rebuild);
		schema_do_own_work(undo_changed_properties, rebuild);
		kept_tables = copy_is_in_steps() ? NIL : list_kept_tables(rebuild);
		schema_tables_forget(kept_tables, NIL);
	}
	drop_contents(rebuild);
	if (rebuild->is_trial)
		return;
	foreach(cell, kept_tables)
		schema_table_empty(lfirst_oid(cell));
	if (rebuild->ours != NULL && copy_is_in_steps())
		empty_checked_tables(rebuild);
	record.script = script_without_kept(rebuild);
	schema_apply_script(&record);
}

/*
 * A script is made for an empty database, and a kept object can be in its way: a kept partitioned index
 * makes ATTACH PARTITION create an index that the script creates too.  The node must not stay down for
 * that.  An error that may pass, such as a lock timeout, is left to the next attempt.
 */
static bool
try_to_keep(Rebuild *rebuild)
{
	ErrorData  *error = attempt_try(replace_definitions, rebuild, true);

	if (error == NULL)
		return true;
	if (error_is_transient(error->sqlerrcode))
		ReThrowError(error);
	ereport(LOG,
			(errmsg("resync could not keep the replicated objects that local objects depend on"),
			 errdetail_internal("%s", error->message)));
	return false;
}

bool
schema_rebuild_may_keep(void)
{
	has_kept |= !keeps_nothing;
	return !keeps_nothing;
}

bool
schema_rebuild_end_attempt(bool has_failed)
{
	keeps_nothing = has_failed && has_kept;
	has_kept = false;
	return keeps_nothing;
}

static void
rebuild_schema(Rebuild rebuild, const CopyLocks *locks, bool is_copy, LocalLoss allowed)
{
	const SchemaRecord *record = rebuild.record;

	if (!copy_is_in_steps())
		copy_locks_check_drop(locks, contents_query, record->schema_name);
	rebuild.theirs = schema_script_parse(schema_dump_definitions(record->script));
	rebuild.locals = list_concat(list_local_objects(record->schema_name), list_local_rows());
	if (is_copy && (rebuild.locals != NIL || copy_is_in_steps()) && schema_rebuild_may_keep())
		rebuild.ours = schema_script_parse(schema_dump_with_oids(record->schema_name));

	/* A copy in steps cannot roll back, so an error ends its attempt. */
	if (rebuild.ours != NULL && copy_is_in_steps())
		replace_definitions(&rebuild);
	else if (rebuild.ours == NULL || !try_to_keep(&rebuild))
	{
		rebuild.ours = NULL;
		rebuild.kept_count = 0;
		replace_definitions(&rebuild);
	}
	report_dropped(rebuild.locals, allowed);
}

void
schema_rebuild(const SchemaRecord *record, const CopyLocks *locks, bool is_copy, LocalLoss allowed)
{
	rebuild_schema((Rebuild) {.record = record}, locks, is_copy, allowed);
}

void
schema_rebuild_try(const SchemaRecord *record, const CopyLocks *locks)
{
	rebuild_schema((Rebuild) {.record = record, .is_trial = true}, locks, true, LOCAL_LOSS_NONE);
}

bool
schema_rebuild_has_local_objects(void)
{
	return list_local_objects("") != NIL || list_local_rows() != NIL;
}
