/*
 * removed_keys.c
 *	  See removed_keys.h.
 *
 * A note names its foreign key, because ALTER COLUMN ... TYPE and pg_upgrade give that another OID.
 *
 * Locks: ROW EXCLUSIVE on quorum.removed_key.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/xlog.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_trigger.h"
#include "catalog/pg_type.h"
#include "commands/trigger.h"
#include "storage/procarray.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/datum.h"
#include "utils/lsyscache.h"
#include "utils/pg_lsn.h"
#include "utils/rel.h"
#include "utils/snapshot.h"
#include "utils/syscache.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/shmem.h"
#include "tables/current_entry.h"
#include "tables/rows/removed_keys.h"

Oid
removed_keys_table(void)
{
	return get_relname_relid("removed_key", get_namespace_oid("quorum", true));
}

bool
is_key_action(Oid function)
{
	return RI_FKey_trigger_type(function) == RI_TRIGGER_PK;
}

/* Returns a text[].  Apply has fixed the settings that output functions depend on. */
static Datum
key_of(TupleTableSlot *row, int count, const AttrNumber *columns)
{
	ArrayBuildState *key = NULL;

	for (int i = 0; i < count; i++)
	{
		bool		is_null;
		Datum		value = slot_getattr(row, columns[i], &is_null);
		Oid			output;
		bool		is_varlena;

		getTypeOutputInfo(TupleDescAttr(row->tts_tupleDescriptor, columns[i] - 1)->atttypid, &output, &is_varlena);
		key = accumArrayResult(key, is_null ? 0 : CStringGetTextDatum(OidOutputFunctionCall(output, value)),
							   is_null, TEXTOID, CurrentMemoryContext);
	}
	return makeArrayResult(key, CurrentMemoryContext);
}

/*
 * Returns the transactions in progress as an xid[].  Others below *horizon have ended.
 *
 * A transaction that references a key locks its row, so it ends before apply changes the key.  One that
 * references a later row with that key commits after apply.  So this snapshot tells the two apart.
 */
static Datum
running_transactions(TransactionId *horizon)
{
	static SnapshotData now = {SNAPSHOT_MVCC};
	ArrayBuildState *xids = initArrayResult(XIDOID, CurrentMemoryContext, false);

	(void) GetSnapshotData(&now);
	*horizon = now.suboverflowed ? now.xmin : now.xmax;
	for (uint32 i = 0; !now.suboverflowed && i < now.xcnt + now.subxcnt; i++)
		(void) accumArrayResult(xids, TransactionIdGetDatum(i < now.xcnt ? now.xip[i] : now.subxip[i - now.xcnt]),
								false, XIDOID, CurrentMemoryContext);
	return makeArrayResult(xids, CurrentMemoryContext);
}

static void
note_key(HeapTuple constraint, TupleTableSlot *old_row, TupleTableSlot *new_row)
{
	Form_pg_constraint key = (Form_pg_constraint) GETSTRUCT(constraint);
	AttrNumber	from[INDEX_MAX_KEYS];
	AttrNumber	to[INDEX_MAX_KEYS];
	int			count;
	Datum		old_key;
	Datum		new_key;
	Datum		running;
	TransactionId horizon;
	Relation	notes;

	DeconstructFkConstraintRow(constraint, &count, from, to, NULL, NULL, NULL, NULL, NULL);
	old_key = old_row != NULL ? key_of(old_row, count, to) : 0;
	new_key = new_row != NULL ? key_of(new_row, count, to) : 0;

	/* Nothing references a key with a null. */
	if ((old_row != NULL && array_contains_nulls(DatumGetArrayTypeP(old_key))) ||
		(new_row != NULL && datumIsEqual(old_key, new_key, false, -1)))
		return;

	/*
	 * Apply gets this node's own entry only if the session's transaction was lost.  That may have given
	 * the local rows to another key first, so they are only reported.
	 */
	if (apply_noted_origin() == shmem_node_id())
		old_row = new_row = NULL;
	running = running_transactions(&horizon);

	/* The end of this process's last WAL record is unique, and orders the changes of each key. */
	notes = table_open(removed_keys_table(), RowExclusiveLock);
	CatalogTupleInsert(notes, heap_form_tuple(RelationGetDescr(notes), (Datum[]) {
		LSNGetDatum(XactLastRecEnd), ObjectIdGetDatum(key->conrelid), NameGetDatum(&key->conname),
		TransactionIdGetDatum(horizon), Int32GetDatum(0), old_key, new_key, running
	}, (bool[]) {false, false, false, false, false, old_row == NULL, new_row == NULL, false}));
	table_close(notes, NoLock);
}

static bool
is_action_of_local_key(Relation table, const Trigger *trigger)
{
	return is_key_action(trigger->tgfoid) && trigger->tgenabled != TRIGGER_DISABLED &&
		replicated_table_by_relid(trigger->tgconstrrelid) == NULL &&
		!relation_has_replicated_schema(trigger->tgconstrrelid) &&
		relation_is_marked(RelationGetRelid(table)) && OidIsValid(removed_keys_table());
}

bool
removed_keys_are_noted(Relation table)
{
	TriggerDesc *triggers = CopyTriggerDesc(table->trigdesc);

	for (int i = 0; triggers != NULL && i < triggers->numtriggers; i++)
		if (is_action_of_local_key(table, &triggers->triggers[i]))
			return true;
	return false;
}

void
removed_keys_note(Relation table, TupleTableSlot *old_row, TupleTableSlot *new_row)
{
	/* A transaction that has written no WAL has only emptied an empty table. */
	if (XactLastRecEnd == InvalidXLogRecPtr)
		return;

	/* The lookups can process invalidations, which replace table->trigdesc. */
	for (int i = 0; table->trigdesc != NULL && i < table->trigdesc->numtriggers; i++)
	{
		const Trigger trigger = table->trigdesc->triggers[i];

		if ((TRIGGER_FOR_UPDATE(trigger.tgtype) != 0) == (new_row != NULL) && is_action_of_local_key(table, &trigger))
		{
			HeapTuple	constraint = SearchSysCacheCopy1(CONSTROID, ObjectIdGetDatum(trigger.tgconstraint));

			if (constraint != NULL)
				note_key(constraint, old_row, new_row);
		}
	}
}

void
removed_keys_note_table(Oid relid)
{
	Relation	table = relation_is_marked(relid) ? try_table_open(relid, AccessShareLock) : NULL;

	if (table == NULL)
		return;
	removed_keys_note(table, NULL, NULL);
	table_close(table, NoLock);
}
