/*
 * name_changes.c
 *	  Notices that a transaction renames, moves or drops an object that a replicated row can name.
 *
 * A value of regclass, its relatives or aclitem is encoded as a name when its row is written, and
 * nothing locks the object.  If a rename got into the log before the row, the other nodes would
 * look up a name that means something else by then, or nothing.  So a write set that contains such a
 * name lists a key as read, and a change of a name writes that key (gather_names() in
 * certified_keys.c).  The change always wins: it neither waits for the transactions that store names
 * nor fails because of them.
 *
 * The catalog rows decide, not the kind of statement, so CASCADE, ALTER EXTENSION ... SET SCHEMA and
 * ADD CONSTRAINT ... USING INDEX need no cases of their own.
 *
 * Process: client backend.  Locks: ACCESS SHARE on the catalogs.
 */
#include "postgres.h"

#include "access/table.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_operator.h"
#include "catalog/pg_proc.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/workers.h"
#include "base/util/catalog_scan.h"
#include "base/util/compat.h"
#include "base/util/hook_call.h"
#include "log/rows/object_names.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/keys/certified_keys.h"

#define TRANSIENT_PREFIX "pg_temp_"

typedef struct ObjectName
{
	NameData	name;
	Oid			schema;			/* InvalidOid for a role or a schema */
} ObjectName;

/* The snapshot is SnapshotSelf to see what the current command has written, else NULL. */
static bool
read_name(Oid class_id, Oid object_id, Snapshot snapshot, ObjectName *result)
{
	Relation	catalog = table_open(class_id, AccessShareLock);
	TupleDesc	descriptor = RelationGetDescr(catalog);
	AttrNumber	schema_column = get_object_attnum_namespace(class_id);
	HeapTuple	row = catalog_scan_object(class_id, object_id, snapshot);
	bool		is_null;

	if (row != NULL)
	{
		result->name = *DatumGetName(column_of_row(row, get_object_attnum_name(class_id), descriptor, &is_null));
		result->schema = schema_column == InvalidAttrNumber ? InvalidOid :
			DatumGetObjectId(column_of_row(row, schema_column, descriptor, &is_null));
	}
	table_close(catalog, AccessShareLock);
	return row != NULL;
}

static bool
is_concerned(Oid class_id, int sub_id)
{
	return sub_id == 0 && OidIsValid(type_that_names(class_id)) && !am_apply_worker &&
		in_quorum_database();
}

/* The hook runs before the command counter advances, so the catalog snapshot has the old row. */
bool
object_was_renamed(Oid class_id, Oid object_id, int sub_id)
{
	ObjectName	before;
	ObjectName	after;

	return is_concerned(class_id, sub_id) && read_name(class_id, object_id, NULL, &before) &&
		read_name(class_id, object_id, SnapshotSelf, &after) &&
		(before.schema != after.schema || strcmp(NameStr(before.name), NameStr(after.name)) != 0);
}

/* A rewrite or a REFRESH drops the table that it has filled, with its row type and array type. */
static bool
is_transient(Oid class_id, Oid object_id)
{
	ObjectName	object;
	const char *name = NameStr(object.name);

	return read_name(class_id, object_id, NULL, &object) && OidIsValid(object.schema) &&
		strncmp(name + (name[0] == '_'), TRANSIENT_PREFIX, strlen(TRANSIENT_PREFIX)) == 0;
}

void
name_changes_note(Oid class_id, Oid object_id, int sub_id)
{
	if (is_concerned(class_id, sub_id) &&
		!value_names_only_here(type_that_names(class_id), ObjectIdGetDatum(object_id)) &&
		!is_transient(class_id, object_id))
	{
		capture_note_name_change();
		if (class_id == AuthIdRelationId)
			certified_keys_note_role_change();
	}
}

/* A second function or operator of a name makes a regproc or regoper of the first ambiguous. */
void
name_changes_note_create(Oid class_id, Oid object_id)
{
	ObjectName	object;

	if ((class_id == ProcedureRelationId || class_id == OperatorRelationId) && is_concerned(class_id, 0) &&
		read_name(class_id, object_id, SnapshotSelf, &object) && schema_is_replicated(object.schema) &&
		name_is_shared(class_id, object_id, NameStr(object.name), object.schema))
		capture_note_name_change();
}
