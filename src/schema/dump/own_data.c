/*
 * own_data.c
 *	  See own_data.h.
 *
 * Locks: EXCLUSIVE on the tables; local changes of large objects cannot commit any more.
 */
#include "postgres.h"

#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_largeobject.h"
#include "catalog/pg_namespace.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"

#include "base/catalog/local_objects.h"
#include "base/catalog/replicated_tables.h"
#include "base/util/relation_name.h"
#include "log/rows/large_object_changes.h"
#include "schema/dump/own_data.h"
#include "tables/definitions/name_conflicts.h"
#include "transaction/capture/rows/large_objects.h"

/* A row for each page, and one for an empty object.  Roles go by name, because they may be dropped next. */
static const char large_objects_query[] =
	"SELECT m.oid AS loid, pg_get_userbyid(lomowner) AS owner, lomacl::text AS privileges, pageno, data"
	" FROM pg_largeobject_metadata AS m LEFT JOIN pg_largeobject ON loid = m.oid";

static void
keep_schema_local(Oid relid)
{
	Oid			schema = get_namespace_oid(psprintf(ASIDE_FORMAT, relid), true);

	if (OidIsValid(schema))
		object_make_local(NamespaceRelationId, schema);
}

void
own_data_save_large_objects(void)
{
	char	   *copy;

	large_objects_block_local_commits();
	if (!OidIsValid(large_object_next(InvalidOid, NULL)))
		return;
	copy = name_conflict_save_result(LargeObjectRelationId, large_objects_query);
	keep_schema_local(LargeObjectRelationId);
	ereport(WARNING, (errmsg("the large objects of this node were saved in %s because it gets the cluster's", copy)));
}

void
own_data_save_rows(const char *schema_name, const char *table_name)
{
	Oid			relid = relation_in_schema(schema_name, table_name);

	if (get_rel_relkind(relid) != RELKIND_RELATION || strcmp(schema_name, "quorum") == 0 ||
		replicated_table_by_relid(relid) != NULL || !OidIsValid(getExtensionOfObject(RelationRelationId, relid)))
		return;
	LockRelationOid(relid, ExclusiveLock);
	name_conflict_save_rows_without_types(relid);
	keep_schema_local(relid);
}
