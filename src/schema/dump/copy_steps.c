/*
 * copy_steps.c
 *	  Divides a new node's initial sync into many transactions; see the header.
 *
 * The commits are asynchronous.  A crash loses the last few, and the next attempt repeats them.
 */
#include "postgres.h"

#include "access/xact.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/unfinished_copy.h"
#include "base/util/internal_query.h"
#include "schema/common/ddl_record.h"
#include "schema/dump/copy_steps.h"

/* A table takes about six locks, and the smallest lock table has room for a few thousand. */
#define OBJECTS_PER_STEP 50

static bool is_in_steps = false;
static bool has_committed = false;	/* in this attempt */
static int	object_count = 0;
static const List *donor_schemas = NIL;

void
copy_steps_begin(const List *schemas)
{
	is_in_steps = true;
	has_committed = false;
	object_count = 0;
	donor_schemas = schemas;
}

void
copy_steps_end(void)
{
	is_in_steps = false;
	donor_schemas = NIL;
}

bool
copy_is_in_steps(void)
{
	return is_in_steps;
}

bool
copy_step_is_full(void)
{
	return is_in_steps && ++object_count >= OBJECTS_PER_STEP;
}

/* The schemas count as replicated from the first commit on, so that no client uses their objects. */
static void
mark_database(void)
{
	ListCell   *cell;

	copy_mark_unfinished();
	foreach(cell, donor_schemas)
	{
		const SchemaRecord *schema = lfirst(cell);

		internal_query_run(psprintf("INSERT INTO quorum.replicated_schema (schema_name) VALUES (%s)"
									" ON CONFLICT DO NOTHING", quote_literal_cstr(schema->schema_name)));
		replicated_schemas_invalidate();
		database_capture_set_complete(schema->is_complete);
	}
}

void
copy_transaction_commit(void)
{
	MemoryContext context = CurrentMemoryContext;

	if (is_in_steps && !has_committed)
		mark_database();
	PopActiveSnapshot();
	CommitTransactionCommand();
	MemoryContextSwitchTo(context);
	has_committed = true;
	object_count = 0;
}

void
copy_transaction_begin(void)
{
	MemoryContext context = CurrentMemoryContext;

	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	MemoryContextSwitchTo(context);
}

void
copy_step_commit(void)
{
	if (!is_in_steps)
		return;
	copy_transaction_commit();
	copy_transaction_begin();
}
