/*
 * skip_entry.c
 *	  quorum.skip_entry(): skips a log entry that cannot be applied.
 *
 * Runs in a client backend of a node whose apply has stopped at that entry.  Must work while reads
 * and writes are refused, even on all nodes.  Must never skip an entry that this node could apply,
 * or skip one without reporting what is lost.
 *
 * The decision needs a majority, like everything else in the log.  Nodes that have stopped at the
 * entry skip it.  Nodes that have already applied it keep its effect, and differ from the others
 * until their tables are repaired.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/timestamp.h"
#include "utils/tuplestore.h"

#include "api/cluster/membership.h"
#include "base/catalog/instance.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/shmem.h"
#include "base/util/wait.h"
#include "ipc/proposals/turn.h"
#include "log/entries/chosen_log.h"
#include "log/entries/writeset.h"
#include "replica/apply/operations.h"
#include "transaction/remote/node_check.h"

PG_FUNCTION_INFO_V1(quorum_skip_entry);

#define SKIP_TIMEOUT_MS 60000
#define STATUS_INTERVAL_MS 100
#define ASK_INTERVAL_MS 5000
#define RESULT_COLUMNS 5

/* ---- describing the lost changes ---- */

typedef struct LostRows
{
	uint64		table_id;
	int64		inserted;
	int64		updated;
	int64		deleted;
	bool		is_other;		/* not a row change; for example, a table's creation */
} LostRows;

typedef struct Loss
{
	LostRows   *tables;
	int			count;
	int64		rows;
	uint32		database_tag;
} Loss;

static LostRows *
lost_of_table(Loss *loss, uint64 table_id)
{
	for (int i = 0; i < loss->count; i++)
		if (loss->tables[i].table_id == table_id)
			return &loss->tables[i];
	loss->tables = loss->count == 0 ? palloc(sizeof(LostRows)) :
		repalloc(loss->tables, (loss->count + 1) * sizeof(LostRows));
	memset(&loss->tables[loss->count], 0, sizeof(LostRows));
	loss->tables[loss->count].table_id = table_id;
	return &loss->tables[loss->count++];
}

/* Counts one change.  Returns false if the changes after it cannot be located. */
static bool
add_change(Loss *loss, WriteSetReader *reader, WriteSetOperation operation, uint64 table_id)
{
	const OperationKind *kind = operation_kind(operation);

	if (kind->skip == NULL)
	{
		/* A large object's OID is no table ID. */
		lost_of_table(loss, operation == WRITESET_LARGE_OBJECT ? 0 : table_id)->is_other = true;
		return false;
	}
	kind->skip(reader);
	if (kind->flags & OPERATION_ROW)
	{
		LostRows   *lost = lost_of_table(loss, table_id);

		lost->inserted += operation == WRITESET_INSERT;
		lost->updated += operation == WRITESET_UPDATE;
		lost->deleted += operation == WRITESET_DELETE;
		loss->rows++;
	}
	return true;
}

static void
read_loss(Loss *loss, const LogItem *item)
{
	WriteSetReader reader;
	WriteSetOperation operation;
	uint64		table_id;

	writeset_read_begin(&reader, chosen_log_read_payload(item), item->length);
	loss->database_tag = reader.header.database_tag;
	while (writeset_read_operation(&reader, &operation, &table_id))
		if (!add_change(loss, &reader, operation, table_id))
			return;
}

/* Returns NULL if this node does not have the table, or it is in another database. */
static char *
name_of_table(const Loss *loss, uint64 table_id)
{
	const ReplicatedTable *table = loss->database_tag == own_database_tag() ? replicated_table_by_id(table_id) : NULL;
	char	   *name = table != NULL ? get_rel_name(table->relid) : NULL;

	return name != NULL ? quote_qualified_identifier(get_namespace_name(get_rel_namespace(table->relid)), name) : NULL;
}

static char *
describe_loss(const Loss *loss)
{
	const TaggedDatabase *database = loss->database_tag != 0 ? tagged_database_by_tag(loss->database_tag) : NULL;
	StringInfoData text;

	initStringInfo(&text);
	if (database != NULL)
		appendStringInfo(&text, "In database \"%s\", ", NameStr(database->name));
	for (int i = 0; i < loss->count; i++)
	{
		const LostRows *lost = &loss->tables[i];
		char	   *name = name_of_table(loss, lost->table_id);

		appendStringInfo(&text, "%s%s: ", i > 0 ? "; " : "", name != NULL ? name :
						 psprintf("table number " UINT64_FORMAT, lost->table_id));
		if (lost->is_other)
			appendStringInfoString(&text, "a change of the table itself");
		else
			appendStringInfo(&text,
							 INT64_FORMAT " rows inserted, " INT64_FORMAT " updated, " INT64_FORMAT " deleted",
							 lost->inserted, lost->updated, lost->deleted);
	}
	return text.data;
}

static void
put_result(ReturnSetInfo *result, const Loss *loss)
{
	for (int i = 0; i < loss->count; i++)
	{
		const LostRows *lost = &loss->tables[i];
		char	   *name = name_of_table(loss, lost->table_id);
		Datum		values[RESULT_COLUMNS];
		bool		nulls[RESULT_COLUMNS] = {false};

		values[0] = Int64GetDatum((int64) lost->table_id);
		values[1] = name != NULL ? CStringGetTextDatum(name) : (Datum) 0;
		nulls[1] = name == NULL;
		values[2] = Int64GetDatum(lost->inserted);
		values[3] = Int64GetDatum(lost->updated);
		values[4] = Int64GetDatum(lost->deleted);
		tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
	}
}

/* ---- the call ---- */

/* Reads the entry, which must be the one at which apply has stopped on this node. */
static void
check_entry(uint64 index, LogItem *item)
{
	if (pg_atomic_read_u32(&QuorumShmem->apply_failed) == 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("apply has not stopped at a log entry on this node"),
				 errhint("Call the function on a node whose last_error in quorum.status names the entry.")));
	if (index != turn_applied_index() + 1)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("apply has not stopped at log index " UINT64_FORMAT " on this node", index),
				 errdetail("Apply has stopped at log index " UINT64_FORMAT ".", turn_applied_index() + 1)));
	chosen_log_read_item(index, item);
}

static void
skip_and_wait(uint64 index)
{
	Deadline	deadline = deadline_in_ms(SKIP_TIMEOUT_MS);
	Deadline	next_request = 0;

	while (turn_applied_index() < index)
	{
		if (deadline_has_passed(deadline))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("log index " UINT64_FORMAT " was not skipped within %d seconds", index,
							SKIP_TIMEOUT_MS / 1000),
					 errdetail("A majority of the voters has to agree."),
					 errhint("Call the function again when quorum.nodes shows that a majority can be reached.")));
		if (interval_is_due(&next_request, ASK_INTERVAL_MS))
		{
			pg_atomic_write_u64(&QuorumShmem->skip_request, index);
			shmem_wake_consensus();
		}
		shmem_wake_apply();
		wait_for_change(STATUS_INTERVAL_MS, "the entry may still be skipped");
	}
}

Datum
quorum_skip_entry(PG_FUNCTION_ARGS)
{
	uint64		index = (uint64) PG_GETARG_INT64(0);
	Loss	   *loss = palloc0(sizeof(Loss));
	NodeIdentity identity;
	LogItem		item;

	require_membership(&identity);
	check_entry(index, &item);
	read_loss(loss, &item);
	if (!PG_GETARG_BOOL(1))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("skipping log index " UINT64_FORMAT " would lose a committed transaction", index),
				 errdetail("%s.", describe_loss(loss)),
				 errhint("Fix the cause shown by last_error in quorum.status. If that is impossible, run "
						 "SELECT * FROM quorum.skip_entry(" UINT64_FORMAT ", accept_data_loss => true).", index)));
	InitMaterializedSRF(fcinfo, 0);
	put_result((ReturnSetInfo *) fcinfo->resultinfo, loss);
	skip_and_wait(index);
	ereport(NOTICE,
			(errmsg("log index " UINT64_FORMAT " takes no effect on nodes that had not applied it", index),
			 errhint("Call quorum.verify() for the affected tables, and repair any node that had applied the entry.")));
	return (Datum) 0;
}
