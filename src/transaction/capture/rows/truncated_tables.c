/*
 * truncated_tables.c
 *	  Replicated tables that a TRUNCATE is about to empty.  Process: client backend.
 *
 * TRUNCATE is captured before the table's own BEFORE TRUNCATE triggers run.  What these put into a table that is about to be truncated would be
 * gone here, and there on the other nodes.
 */
#include "postgres.h"

#include "utils/hsearch.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "base/catalog/replicated_tables.h"
#include "transaction/capture/rows/truncated_tables.h"
#include "transaction/capture/rows/written_tables.h"

typedef struct TruncatedTable
{
	Oid			relid;
	Oid			file_number;	/* before the truncation, which gives it a new one */
} TruncatedTable;

static List *truncated_tables = NIL;	/* in TopTransactionContext */
static HTAB *all_truncated = NULL;	/* OIDs, likewise; see truncated_tables_include() */

static void
remember(Oid relid)
{
	if (all_truncated == NULL)
	{
		HASHCTL		control = {.keysize = sizeof(Oid), .entrysize = sizeof(Oid),
							   .hcxt = TopTransactionContext};

		all_truncated = hash_create("pg_quorum truncated tables", 16, &control,
									HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
	}
	(void) hash_search(all_truncated, &relid, HASH_ENTER, NULL);
}

bool
truncated_tables_include(Oid relid)
{
	return all_truncated != NULL && hash_search(all_truncated, &relid, HASH_FIND, NULL) != NULL;
}

void
truncated_tables_note_unreplicated(void)
{
	FOREACH_WRITTEN(written)
		if (written->truncdropped && replicated_table_by_relid(written_relid(written)) == NULL)
			remember(written_relid(written));
}

pg_attribute_hot void
truncated_tables_forget(void)
{
	truncated_tables = NIL;
	all_truncated = NULL;
}

void
truncated_tables_note(Relation relation)
{
	MemoryContext old_context = MemoryContextSwitchTo(TopTransactionContext);
	TruncatedTable *table = palloc(sizeof(TruncatedTable));

	table->relid = RelationGetRelid(relation);
	table->file_number = relation->rd_rel->relfilenode;
	truncated_tables = lappend(truncated_tables, table);
	MemoryContextSwitchTo(old_context);
	remember(table->relid);
}

void
truncated_tables_check(Relation relation)
{
	ListCell   *cell;

	foreach(cell, truncated_tables)
	{
		const TruncatedTable *table = lfirst(cell);

		if (table->relid == RelationGetRelid(relation) && table->file_number == relation->rd_rel->relfilenode)
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("replicated table \"%s\" cannot be changed while it is being truncated", RelationGetRelationName(relation)),
					 errhint("Make the change in an AFTER TRUNCATE trigger.")));
	}
}

List *
truncated_tables_get(void)
{
	return truncated_tables;
}

void
truncated_tables_set(List *tables)
{
	truncated_tables = tables;
}
