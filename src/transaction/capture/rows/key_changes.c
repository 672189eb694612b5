/*
 * key_changes.c
 *	  See key_changes.h, and log/entries/statement_end.h for what is written.
 *
 * This node does not know the other nodes' foreign keys, so any column of a unique key counts.
 *
 * Changes outside of a statement, as by a subscription, get no end of a statement.  They have fired no
 * action here, and other nodes only look for orphans.
 *
 * Locks: those of refuse_reused_key().
 */
#include "postgres.h"

#include "access/sysattr.h"
#include "catalog/pg_trigger.h"
#include "commands/trigger.h"
#include "utils/datum.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "base/catalog/local_references.h"
#include "base/catalog/referenced_tables.h"
#include "base/catalog/replicated_tables.h"
#include "base/catalog/service_tables.h"
#include "base/node/log_format.h"
#include "base/util/id_set.h"
#include "log/entries/statement_end.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/rows/key_changes.h"

#define INITIAL_DEPTH 8

typedef struct Statement
{
	uint64		rows_before;	/* row operations that were captured when it began */
	bool		changes_keys;
	bool		removes_keys;	/* with their actions */
	IdSet		quiet_tables;
} Statement;

/* The running statements, by depth.  One that has failed is overwritten by the next. */
static Statement *statements = NULL;
static int	capacity = 0;

static KeyChanges changes;
static bool has_changes = false;
static bool has_truncated = false;
static bool has_quiet_removals = false;	/* of keys, without their actions */
static IdSet doubtful;			/* the OIDs of the tables where that may concern this node's own keys */

static void
put_end(uint64 row_count, const IdSet *quiet_tables)
{
	StringInfoData operation;

	initStringInfo(&operation);
	statement_end_put(&operation, &(StatementEnd) {row_count, quiet_tables->count, quiet_tables->ids});
	capture_add_in_order(operation.data, operation.len);
	pfree(operation.data);
}

/* ---- statements ---- */

void
key_changes_begin_statement(int depth, uint64 captured_rows)
{
	if (statements == NULL)
	{
		statements = MemoryContextAlloc(TopMemoryContext, INITIAL_DEPTH * sizeof(Statement));
		capacity = INITIAL_DEPTH;
	}
	if (depth >= capacity)
	{
		statements = repalloc(statements, 2 * (Size) depth * sizeof(Statement));
		capacity = 2 * depth;
	}
	statements[depth] = (Statement) {.rows_before = captured_rows};
}

void
key_changes_end_statement(int depth, uint64 captured_rows)
{
	Statement  *statement = depth < capacity ? &statements[depth] : NULL;

	if (statement == NULL || !statement->changes_keys)
		return;
	statement->changes_keys = statement->removes_keys = false;

	/*
	 * An outer statement that has removed keys is firing its AFTER triggers, among which the actions of
	 * foreign keys come first.  So its actions must precede ours, and its end serves for both.
	 */
	for (int outer = 0; outer < depth && statement->quiet_tables.count == 0; outer++)
		if (statements[outer].removes_keys && statements[outer].quiet_tables.count == 0)
			return;
	Assert(captured_rows > statement->rows_before);
	put_end(captured_rows - statement->rows_before, &statement->quiet_tables);
}

/* ---- changes ---- */

/* Returns 0 for a table that no local table of another node can reference. */
static uint64
id_of_marked(Relation table)
{
	Oid			relid = RelationGetRelid(table);

	if (!relation_is_marked(relid) || service_table_of(table) != SERVICE_TABLE_COUNT ||
		log_format_in_force() < LOG_FORMAT_KEY_ACTIONS)
		return 0;
	return replicated_table_by_relid(relid)->table_id;
}

static bool
changes_key(Relation table, TupleTableSlot *old_row, TupleTableSlot *new_row)
{
	Bitmapset  *columns = RelationGetIndexAttrBitmap(table, INDEX_ATTR_BITMAP_KEY);

	for (int member = -1; (member = bms_next_member(columns, member)) >= 0;)
	{
		int			column = member + FirstLowInvalidHeapAttributeNumber;
		Form_pg_attribute type = TupleDescAttr(RelationGetDescr(table), column - 1);
		bool		was_null;
		bool		is_null;
		Datum		before = slot_getattr(old_row, column, &was_null);
		Datum		after = slot_getattr(new_row, column, &is_null);

		if (was_null != is_null || (!is_null && !datum_image_eq(before, after, type->attbyval, type->attlen)))
			return true;
	}
	return false;
}

/* Are the foreign keys that reference the table switched off, whether or not this node has any? */
static bool
is_quiet(Relation table)
{
	int			enabled = 0;
	int			disabled = 0;

	if (SessionReplicationRole == SESSION_REPLICATION_ROLE_REPLICA)
		return true;
	for (int i = 0; i < table->trigdesc->numtriggers; i++)
	{
		const Trigger *trigger = &table->trigdesc->triggers[i];

		if (trigger->tgnargs > 0 && strcmp(trigger->tgname, CAPTURE_TRIGGER_NAME) == 0)
			return true;		/* KEYS_DISABLED_ARGUMENT */
		if (RI_FKey_trigger_type(trigger->tgfoid) != RI_TRIGGER_PK)
			continue;
		if (trigger->tgenabled == TRIGGER_DISABLED)
			disabled++;
		else
			enabled++;
	}
	return disabled > 0 && enabled == 0;
}

void
key_changes_note_row(int depth, Relation table, TupleTableSlot *old_row, TupleTableSlot *new_row)
{
	uint64		table_id = id_of_marked(table);
	Statement  *statement = depth >= 0 && depth < capacity ? &statements[depth] : NULL;

	if (table_id == 0 || (old_row != NULL && new_row != NULL && !changes_key(table, old_row, new_row)))
		return;
	if (statement != NULL)
		statement->changes_keys = true;
	if (statement == NULL || is_quiet(table))
	{
		if (statement != NULL)
			(void) id_set_add(&statement->quiet_tables, table_id);
		has_quiet_removals |= old_row != NULL;
		if (old_row != NULL && (new_row == NULL || changes_referenced_key(table, old_row, new_row)))
			(void) id_set_add(&doubtful, RelationGetRelid(table));
		return;
	}
	has_changes = true;
	statement->removes_keys |= old_row != NULL;
	if (old_row != NULL)
		table_set_add(&changes.removed, table_id);
	if (new_row == NULL)
		return;
	table_set_add(&changes.added, table_id);

	/* This node's own keys have their triggers, but none of those looks at a new key. */
	if (table_may_be_doubtful(table_id) && table_has_local_keys(table) && table_is_doubtful(RelationGetRelid(table)))
		refuse_reused_key(table, old_row, new_row, false);
}

/* PostgreSQL checks foreign keys at TRUNCATE even if their triggers are off, so it is never quiet. */
void
key_changes_note_truncation(Relation table)
{
	uint64		table_id = id_of_marked(table);

	if (table_id == 0)
		return;
	has_changes = has_truncated = true;
	table_set_add(&changes.removed, table_id);
}

void
key_changes_end_truncation(void)
{
	if (has_truncated && !capture_is_empty())
		put_end(0, &(IdSet) {0});
	has_truncated = false;
}

const KeyChanges *
key_changes_get(void)
{
	return has_changes ? &changes : NULL;
}

pg_attribute_hot bool
key_changes_have_quiet_removals(void)
{
	return has_quiet_removals;
}

pg_attribute_hot void
key_changes_note_doubts(void)
{
	for (int i = 0; i < doubtful.count; i++)
		table_note_doubt((Oid) doubtful.ids[i]);
}

pg_attribute_hot void
key_changes_forget(void)
{
	doubtful = (IdSet) {0};
	if (has_changes)
		memset(&changes, 0, sizeof(changes));
	has_changes = has_truncated = has_quiet_removals = false;
}
