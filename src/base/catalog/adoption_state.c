/*
 * adoption_state.c
 *	  The locks and the traces of an adoption; see the header.
 *
 * An unfinished adoption is known by its triggers alone, so no flag can disagree with them.
 *
 * Locks: two heavyweight locks on the trigger with OID 0.
 */
#include "postgres.h"

#include "catalog/pg_trigger.h"
#include "storage/lmgr.h"

#include "base/catalog/adoption_state.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/util/internal_query.h"
#include "base/util/short_locks.h"

#define WRITES_LOCK 0
#define JOINS_LOCK 1

void
adoption_note_uncaptured_write(void)
{
	/* This also accepts invalidations, so the caller sees an adoption that it has waited for. */
	LockDatabaseObject(TriggerRelationId, InvalidOid, WRITES_LOCK, RowExclusiveLock);
}

void
adoption_block_uncaptured_writes(void)
{
	short_lock_object(TriggerRelationId, InvalidOid, WRITES_LOCK, ShareLock);
}

void
adoption_block_joins(void)
{
	short_lock_object(TriggerRelationId, InvalidOid, JOINS_LOCK, ExclusiveLock);
}

void
adoption_refuse_join_if_unfinished(void)
{
	LockDatabaseObject(TriggerRelationId, InvalidOid, JOINS_LOCK, ShareLock);
	if (adoption_is_unfinished())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the cluster has not finished adopting its database"),
				 errdetail("quorum.adopt_database() is running on the leader, or was interrupted."),
				 errhint("Wait for that call, or run CALL quorum.adopt_database() there again. To "
						 "cancel the adoption instead, call quorum.unreplicate_database().")));
}

/* Triggers that came with a dump of release 1.0 are not internal. */
List *
adoption_tables_with_idle_triggers(void)
{
	return internal_query_oids("SELECT tgrelid FROM pg_trigger WHERE tgisinternal"
							   " AND tgname = '" CAPTURE_TRIGGER_NAME "'"
							   " EXCEPT SELECT relation::oid FROM quorum.replicated_table");
}

bool
adoption_is_unfinished(void)
{
	return !database_is_replicated() && adoption_tables_with_idle_triggers() != NIL;
}

void
adoption_cancel(void)
{
	ListCell   *cell;

	foreach(cell, adoption_tables_with_idle_triggers())
	{
		LockRelationOid(lfirst_oid(cell), AccessExclusiveLock);
		if (replicated_table_by_relid(lfirst_oid(cell)) == NULL)
			replicated_table_drop_triggers(lfirst_oid(cell));
	}
}

uint64
adoption_get_index(void)
{
	const char *text = internal_query_value("SELECT after_index FROM quorum.adoption", 0, NULL, NULL);

	return text != NULL ? strtou64(text, NULL, 10) : 0;
}

void
adoption_set_index(uint64 after_index)
{
	internal_query_run(psprintf("UPDATE quorum.adoption SET after_index = " UINT64_FORMAT,
								after_index));
}
