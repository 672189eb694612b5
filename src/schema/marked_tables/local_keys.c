/*
 * local_keys.c
 *	  See local_keys.h.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/pg_constraint.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/workers.h"
#include "base/util/catalog_scan.h"
#include "base/util/internal_identity.h"
#include "base/util/run_sql.h"
#include "schema/marked_tables/local_keys.h"
#include "tables/rows/removed_keys.h"

bool
local_keys_note_access(ObjectAccessType access, Oid class_id, Oid object_id, void *argument)
{
	HeapTuple	tuple;
	Form_pg_constraint key;

	if (access != OAT_POST_CREATE || class_id != ConstraintRelationId || am_apply_worker || sql_is_running() ||
		!replicated_tables_exist() || database_is_replicated())
		return false;

	/* A table that another node is marking is created or compared here before it counts as replicated. */
	if (internal_identity_is_assumed())
		return false;

	/* The command that has written the row is still running. */
	tuple = catalog_scan_object(ConstraintRelationId, object_id, SnapshotSelf);
	key = tuple != NULL ? (Form_pg_constraint) GETSTRUCT(tuple) : NULL;
	if (key == NULL || key->contype != CONSTRAINT_FOREIGN || replicated_table_by_relid(key->confrelid) == NULL ||
		replicated_table_by_relid(key->conrelid) != NULL || relation_has_replicated_schema(key->conrelid))
		return false;

	/* No warning for a key that the server creates again, or copies to a partition. */
	if (!((ObjectAccessPostCreate *) argument)->is_internal && !OidIsValid(key->conparentid))
		ereport(WARNING,
				(errmsg("foreign key \"%s\" of local table \"%s\" references replicated table \"%s\"",
						NameStr(key->conname), get_rel_name(key->conrelid), get_rel_name(key->confrelid)),
				 OidIsValid(removed_keys_table()) && relation_is_marked(key->confrelid) ?
				 errdetail("The key cannot prevent another node from deleting or changing a referenced row. "
						   "Its actions then run a moment later.") :
				 errdetail("The key is not checked, and its actions do not run, when another node deletes or "
						   "changes a referenced row."),
				 errhint("Replicate the referencing table too, or watch quorum.problems for \"orphaned_rows\".")));
	return relation_is_marked(key->confrelid);
}
