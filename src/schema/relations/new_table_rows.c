/*
 * new_table_rows.c
 *	  Markers around the first rows of a new table; see new_table_rows.h.
 */
#include "postgres.h"

#include "access/table.h"
#include "catalog/pg_class.h"
#include "storage/bufmgr.h"
#include "utils/rel.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/config.h"
#include "log/markers/markers.h"
#include "schema/common/ddl_effects.h"
#include "schema/relations/new_table_rows.h"

static NewTableWatch *innermost = NULL;

void
new_table_watch_begin(NewTableWatch *watch, bool expects_table)
{
	*watch = (NewTableWatch) {.outer = innermost, .expects_table = expects_table};
	innermost = watch;
}

void
new_table_watch_end(const NewTableWatch *watch)
{
	innermost = watch->outer;
}

/* The caches do not have the table yet. */
static char
class_column(Oid relid, AttrNumber column)
{
	Datum		value;

	if (!ddl_object_column(RelationRelationId, relid, column, &value))
		return '\0';
	return DatumGetChar(value);
}

void
new_table_note_access(ObjectAccessType access, Oid class_id, Oid object_id, int sub_id,
					  const void *argument)
{
	if (innermost == NULL || !innermost->expects_table || access != OAT_POST_CREATE ||
		class_id != RelationRelationId || sub_id != 0 ||
		((const ObjectAccessPostCreate *) argument)->is_internal)
		return;
	if (class_column(object_id, Anum_pg_class_relkind) != RELKIND_RELATION ||
		class_column(object_id, Anum_pg_class_relpersistence) != RELPERSISTENCE_PERMANENT ||
		!schema_is_replicated(ddl_schema_of(class_id, object_id)))
		return;
	innermost->expects_table = false;
	innermost->relid = object_id;
	if (quorum_cluster_slots)
		marker_write(&(Marker) {.kind = MARKER_FILL_BEGIN, .relid = object_id});
}

bool
new_table_is_marked(const NewTableWatch *watch, Oid relid)
{
	/* DDL in an event trigger may be the statement that sends the rows. */
	for (; watch != NULL; watch = watch->outer)
		if (watch->relid == relid)
			return true;
	return false;
}

/* Its rows would be in this node's stream and in no other. */
static void
check_has_no_rows(Oid relid)
{
	Relation	table = try_table_open(relid, AccessShareLock);

	if (table != NULL && RelationGetNumberOfBlocks(table) == 0)
	{
		table_close(table, NoLock);
		return;
	}
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("cannot fill a new table that does not become replicated"),
			 errdetail("The table depends on a temporary object, or an event trigger has dropped it or "
					   "made it local. With quorum.cluster_slots, its rows would reach consumers."),
			 errhint("Create a temporary table instead, or set quorum.ddl to \"local\".")));
}

void
new_table_finish(const NewTableWatch *watch)
{
	if (!OidIsValid(watch->relid) || !quorum_cluster_slots)
		return;
	if (replicated_table_by_relid(watch->relid) == NULL)
		check_has_no_rows(watch->relid);
	marker_write(&(Marker) {.kind = MARKER_FILL_END, .relid = watch->relid});
}
