/*
 * ddl_local.c
 *	  Statements whose effect stays on this node; see the header.
 *
 * Only relations and schemas can be labeled as local (base/catalog/local_objects.h).  So a local
 * function or type needs a local schema.
 *
 * Locks: the statement's; ACCESS EXCLUSIVE on a relation that is renamed.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_class.h"
#include "catalog/pg_index.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_trigger.h"
#include "commands/defrem.h"
#include "commands/tablecmds.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "base/catalog/local_objects.h"
#include "base/catalog/replicated_schemas.h"
#include "base/node/config.h"
#include "schema/common/ddl_local.h"
#include "schema/common/schema_tables.h"

/* ---- before ---- */

bool
ddl_is_local(const RangeVar *relation)
{
	Oid			relid = relation != NULL ? RangeVarGetRelid(relation, NoLock, true) : InvalidOid;

	return quorum_ddl == DDL_LOCAL || (OidIsValid(relid) && object_is_local(RelationRelationId, relid));
}

/* ---- after ---- */

static bool
is_among(const List *addresses, Oid class_id, Oid object_id)
{
	ListCell   *cell;

	foreach(cell, addresses)
		if (((ObjectAddress *) lfirst(cell))->classId == class_id &&
			((ObjectAddress *) lfirst(cell))->objectId == object_id)
			return true;
	return false;
}

static bool
is_made(const DdlEffects *effects, Oid class_id, Oid object_id)
{
	return is_among(effects->made, class_id, object_id);
}

static bool
is_dropped(const DdlEffects *effects, const ObjectAddress *object)
{
	return is_among(effects->dropped_objects, object->classId, object->objectId);
}

/* Is this a unique index of a replicated table?  Rows from other nodes could violate it. */
static bool
constrains_replicated_rows(const DdlEffects *effects, Oid index)
{
	Datum		is_unique;

	return ddl_object_column(IndexRelationId, index, Anum_pg_index_indisunique, &is_unique) &&
		DatumGetBool(is_unique) &&
		!is_made(effects, RelationRelationId, IndexGetRelation(index, false)) &&
		relation_has_replicated_schema(IndexGetRelation(index, false));
}

static bool
may_stay(const DdlEffects *effects, const ObjectAddress *object)
{
	Oid			relation = ddl_relation_of(object->classId, object->objectId);
	Datum		is_internal;

	/* Anything may be local in a new local schema, or as a member of an extension. */
	if (is_made(effects, NamespaceRelationId, ddl_schema_of(object->classId, object->objectId)) ||
		OidIsValid(getExtensionOfObject(object->classId, object->objectId)))
		return true;
	if (object->classId == TriggerRelationId &&
		ddl_object_column(TriggerRelationId, object->objectId, Anum_pg_trigger_tgisinternal, &is_internal) &&
		DatumGetBool(is_internal))
		return true;			/* a foreign key's trigger on the referenced table */
	/* Otherwise it must be a new relation, or a part of one. */
	return OidIsValid(relation) && is_made(effects, RelationRelationId, relation) &&
		!constrains_replicated_rows(effects, relation);
}

/* What the statement has both created and dropped does not count, such as the transient table of a rewrite. */
static void
refuse_replicated_effects(const DdlEffects *effects)
{
	int			transient = 0;
	ListCell   *cell;

	foreach(cell, effects->touched)
	{
		const ObjectAddress *object = lfirst(cell);

		if (is_dropped(effects, object))
			transient += is_made(effects, object->classId, object->objectId);
		else if (!may_stay(effects, object))
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("%s cannot be local to this node", getObjectDescription(object, false)),
					 errdetail("The schema is replicated. Only tables, views, sequences and plain indexes "
							   "can be local there, and replicated objects cannot be changed locally."),
					 errhint("Run the statement with quorum.ddl set to \"replicated\".")));
	}
	if (effects->dropped > transient)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot drop a replicated object while quorum.ddl is \"local\""),
				 errhint("Set quorum.ddl to \"replicated\" to drop the object on all nodes.")));
}

void
ddl_keep_local(const DdlEffects *effects, bool is_harmless)
{
	bool		has_schema = false;
	ListCell   *cell;

	if (!is_harmless)
		refuse_replicated_effects(effects);
	foreach(cell, effects->made)
	{
		const ObjectAddress *object = lfirst(cell);

		if ((object->classId != RelationRelationId && object->classId != NamespaceRelationId) ||
			is_dropped(effects, object))
			continue;
		object_make_local(object->classId, object->objectId);
		has_schema |= object->classId == NamespaceRelationId;
	}
	if (has_schema)
		replicated_schemas_invalidate();
}

/* ---- freeing a name ---- */

static void
rename_relation(void *argument)
{
	Oid			relid = *(Oid *) argument;
	char		kind;
	char	   *new_name;

	LockRelationOid(relid, AccessExclusiveLock);
	kind = get_rel_relkind(relid);

	/* The relation may have been dropped while we waited for the lock. */
	if (kind == '\0')
		return;
	new_name = ChooseRelationName(get_rel_name(relid), NULL, "local", get_rel_namespace(relid), false);
	ereport(WARNING,
			(errmsg("local object \"%s\" was renamed to \"%s\"", get_rel_name(relid), new_name),
			 errdetail("A replicated object has the same name.")));
	RenameRelationInternal(relid, new_name, false, kind == RELKIND_INDEX || kind == RELKIND_PARTITIONED_INDEX);
	CommandCounterIncrement();
}

void
ddl_set_local_aside(const char *name)
{
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "quorum local names",
												  ALLOCSET_SMALL_SIZES);
	MemoryContext old_context = MemoryContextSwitchTo(context);
	List	   *matches = NIL;
	ListCell   *cell;

	/* The name has no schema, so several relations may match. */
	foreach(cell, local_relations())
	{
		const char *own_name = get_rel_name(lfirst_oid(cell));

		if (own_name != NULL && strcmp(own_name, name) == 0)
			matches = lappend_oid(matches, lfirst_oid(cell));
	}
	MemoryContextSwitchTo(old_context);
	foreach(cell, matches)
		schema_do_own_work(rename_relation, &lfirst_oid(cell));
	MemoryContextDelete(context);
}

void
ddl_set_locals_aside(const char *effects)
{
	char	   *names = pstrdup(effects);
	char	   *rest = NULL;

	for (char *name = strtok_r(names, "\n", &rest); name != NULL; name = strtok_r(NULL, "\n", &rest))
		if (name[0] == '+')
			ddl_set_local_aside(name + 1);
}
