/*
 * local_objects.c
 *	  Objects that stay on this node; see the header.
 *
 * Locks: those on pg_seclabel.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_class.h"
#include "catalog/pg_database.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_seclabel.h"
#include "commands/seclabel.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "base/catalog/instance.h"
#include "base/catalog/local_objects.h"
#include "base/catalog/replicated_tables.h"
#include "base/util/compat.h"
#include "base/util/hook_call.h"

#define LABEL "local"

/*
 * Only scripts from pg_dump set this label explicitly.  A replicated table must never be labeled as
 * local.
 */
static void
check_label(const ObjectAddress *object, const char *label)
{
	if (superuser() && label != NULL && strcmp(label, LABEL) == 0 &&
		(IsBinaryUpgrade || object->classId != RelationRelationId ||
		 replicated_table_by_relid(object->objectId) == NULL))
		return;
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("pg_quorum sets its security labels itself"),
			 errhint("To create an object on this node only, set quorum.ddl to \"local\".")));
}

/* The server has checked ownership.  schema/relations/local_rows.c acts on the label. */
static void
check_cluster_label(const ObjectAddress *object, const char *label)
{
	Oid			relid = object->classId == RelationRelationId && object->objectSubId == 0 ?
		object->objectId : InvalidOid;
	char		kind = get_rel_relkind(relid);

	if (IsBinaryUpgrade)
		return;
	if (object->classId == DatabaseRelationId)
	{
		instance_check_label(object->objectId, label);
		return;
	}
	if (label != NULL && strcmp(label, LOCAL_ROWS_LABEL) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("pg_quorum sets its security labels itself"),
				 errhint("To keep the rows of a table on each node, call quorum.keep_rows_local().")));
	if ((kind != RELKIND_RELATION && kind != RELKIND_PARTITIONED_TABLE) || relid < FirstNormalObjectId ||
		get_rel_persistence(relid) == RELPERSISTENCE_TEMP ||
		get_rel_namespace(relid) == get_namespace_oid("quorum", true))
		ereport(ERROR,
				(errcode(ERRCODE_WRONG_OBJECT_TYPE),
				 errmsg("%s cannot keep its rows local", getObjectDescription(object, false)),
				 errdetail("Only tables can, except temporary tables and those of PostgreSQL and pg_quorum.")));
}

void
local_objects_register_provider(void)
{
	static bool is_registered = false;

	if (is_registered)
		return;
	register_label_provider(LOCAL_OBJECT_PROVIDER, check_label);
	register_label_provider(CLUSTER_LABEL_PROVIDER, check_cluster_label);
	is_registered = true;
}

/*
 * SECURITY LABEL may leave out the provider only if exactly one is registered, and the user does not
 * mean ours then.  So a session registers it only when a statement names it.
 */
void
local_objects_utility(UtilityCall *call)
{
	const Node *statement = call->statement->utilityStmt;
	const char *provider = IsA(statement, SecLabelStmt) ? ((const SecLabelStmt *) statement)->provider : NULL;

	if (provider != NULL &&
		(strcmp(provider, LOCAL_OBJECT_PROVIDER) == 0 || strcmp(provider, CLUSTER_LABEL_PROVIDER) == 0))
		local_objects_register_provider();
	utility_goes_on(call);
}

bool
object_is_local(Oid class_id, Oid object_id)
{
	ObjectAddress object = {class_id, object_id, 0};

	return GetSecurityLabel(&object, LOCAL_OBJECT_PROVIDER) != NULL;
}

void
object_make_local(Oid class_id, Oid object_id)
{
	ObjectAddress object = {class_id, object_id, 0};

	SetSecurityLabel(&object, LOCAL_OBJECT_PROVIDER, LABEL);
	CommandCounterIncrement();
}

void
object_make_shared(Oid class_id, Oid object_id)
{
	ObjectAddress object = {class_id, object_id, 0};

	SetSecurityLabel(&object, LOCAL_OBJECT_PROVIDER, NULL);
	CommandCounterIncrement();
}

bool
relation_has_cluster_label(Oid relid, const char *label)
{
	ObjectAddress object = {RelationRelationId, relid, 0};
	const char *found = GetSecurityLabel(&object, CLUSTER_LABEL_PROVIDER);

	return found != NULL && strcmp(found, label) == 0;
}

bool
table_keeps_rows_local(Oid relid)
{
	return relation_has_cluster_label(relid, LOCAL_ROWS_LABEL);
}

static List *
list_labeled(Oid class_id, const char *wanted_provider)
{
	Relation	catalog = table_open(SecLabelRelationId, AccessShareLock);
	List	   *objects = NIL;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&key, Anum_pg_seclabel_classoid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(class_id));
	scan = systable_beginscan(catalog, InvalidOid, false, NULL, 1, &key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		bool		is_null;
		Datum		provider = column_of_row(tuple, Anum_pg_seclabel_provider, RelationGetDescr(catalog), &is_null);

		if (strcmp(TextDatumGetCString(provider), wanted_provider) == 0)
			objects = lappend_oid(objects, ((const FormData_pg_seclabel *) GETSTRUCT(tuple))->objoid);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return objects;
}

List *
local_schemas(void)
{
	return list_labeled(NamespaceRelationId, LOCAL_OBJECT_PROVIDER);
}

List *
local_relations(void)
{
	return list_labeled(RelationRelationId, LOCAL_OBJECT_PROVIDER);
}

List *
tables_with_local_rows(void)
{
	List	   *relids = list_labeled(RelationRelationId, CLUSTER_LABEL_PROVIDER);
	ListCell   *cell;

	foreach(cell, relids)
		if (!table_keeps_rows_local(lfirst_oid(cell)))
			relids = foreach_delete_current(relids, cell);
	return relids;
}
