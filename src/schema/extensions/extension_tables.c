/*
 * extension_tables.c
 *	  Rows that the script of an extension has written; see the header.
 *
 * The script's changes cannot be captured, because the other nodes make them too.  Tables that are
 * new are filled as after CREATE TABLE AS (ddl_capture.c).  This file handles those that were
 * replicated before, which are usually the extension's own, changed by an update script.
 *
 * Locks: SHARE ROW EXCLUSIVE on each table that is sent again.
 */
#include "postgres.h"

#include "catalog/dependency.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_class.h"
#include "catalog/pg_trigger.h"
#include "commands/trigger.h"
#include "storage/lmgr.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/util/own_locks.h"
#include "log/entries/writeset.h"
#include "schema/extensions/extension_tables.h"
#include "schema/relations/ddl_rows.h"
#include "schema/relations/view_rows.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/keys/certified_keys.h"
#include "transaction/capture/rows/written_tables.h"

static bool
is_replicated_member(Oid relid)
{
	return replicated_table_by_relid(relid) != NULL && relation_has_replicated_schema(relid) &&
		OidIsValid(getExtensionOfObject(RelationRelationId, relid));
}

List *
extension_tables_lock_scripted(const List *written, const DdlEffects *effects)
{
	List	   *relids = list_copy(written);
	ListCell   *cell;

	/* A function in C may have written the extension's tables past the triggers. */
	FOREACH_WRITTEN(counts)
		if (has_written(counts) && is_replicated_member(written_relid(counts)))
			relids = list_append_unique_oid(relids, written_relid(counts));

	/*
	 * Or it found nothing to change here, but will on another node.  Locks on other tables say
	 * nothing about the script, because earlier statements of the transaction may have taken them.
	 */
	foreach(cell, own_locks_list(RowExclusiveLock))
		if (is_replicated_member(lfirst_oid(cell)))
			relids = list_append_unique_oid(relids, lfirst_oid(cell));

	/* ALTER TABLE computes values without firing a trigger, and can disable ours. */
	foreach(cell, effects->touched)
	{
		const ObjectAddress *object = lfirst(cell);

		if (object->classId == RelationRelationId)
			relids = list_append_unique_oid(relids, object->objectId);
		else if (object->classId == TriggerRelationId)
			relids = list_append_unique_oid(relids, ddl_relation_of(object->classId, object->objectId));
	}
	foreach(cell, relids)
	{
		Oid			relid = lfirst_oid(cell);

		if (get_rel_relkind(relid) == RELKIND_MATVIEW)
			continue;
		if (replicated_table_by_relid(relid) == NULL || get_rel_relkind(relid) != RELKIND_RELATION ||
			get_rel_persistence(relid) != RELPERSISTENCE_PERMANENT)
		{
			relids = foreach_delete_current(relids, cell);
			continue;
		}

		/* Other transactions are then either among the rows that are sent, or later in the log. */
		LockRelationOid(relid, ShareRowExclusiveLock);
		certified_keys_note_table(relid);
	}
	return relids;
}

void
extension_tables_send(const List *relids)
{
	StringInfoData operation;
	ListCell   *cell;

	/* Consecutive truncations are applied as one, as foreign keys between the tables require. */
	initStringInfo(&operation);
	foreach(cell, relids)
	{
		const ReplicatedTable *table = replicated_table_by_relid(lfirst_oid(cell));

		if (table == NULL)
			continue;
		resetStringInfo(&operation);
		writeset_put_truncate(&operation, table->table_id, 0);
		capture_add_rows(operation.data, operation.len);
	}
	foreach(cell, relids)
	{
		const ReplicatedTable *table = replicated_table_by_relid(lfirst_oid(cell));

		/* Cluster slots show the script's own changes here, and the result on the other nodes. */
		if (table != NULL)
			ddl_send_rows(lfirst_oid(cell), table->table_id, true);
		else if (get_rel_relkind(lfirst_oid(cell)) == RELKIND_MATVIEW)
			view_rows_capture(lfirst_oid(cell), false);
	}
}

/*
 * An extension that caches one of its tables learns of changes from a statement trigger, which
 * sends a relcache invalidation; pg_cron does.  Apply fires no triggers, so it sends that itself.
 */
void
extension_table_note_applied(Relation relation)
{
	const TriggerDesc *triggers = relation->trigdesc;

	if (triggers != NULL &&
		(triggers->trig_insert_after_statement || triggers->trig_update_after_statement ||
		 triggers->trig_delete_after_statement) &&
		OidIsValid(getExtensionOfObject(RelationRelationId, RelationGetRelid(relation))))
		CacheInvalidateRelcache(relation);
}
