/*
 * view_rows.c
 *	  Replicates the rows of materialized views; see the header.
 *
 * Process: the client backend that creates or refreshes a view, and the apply workers.  The other
 * nodes never run the view's query: its result may depend on the node, and apply would wait for it.
 *
 * A refresh sends all rows, so that its result does not depend on what a node had before.  With
 * CONCURRENTLY it sends only the changes if it can (view_changes.c).
 *
 * Locks: those of REFRESH, that is ACCESS EXCLUSIVE on the view, or EXCLUSIVE with CONCURRENTLY.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "commands/matview.h"
#include "libpq/pqformat.h"
#include "nodes/makefuncs.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "base/catalog/replicated_schemas.h"
#include "log/rows/table_rows.h"
#include "log/rows/type_parts.h"
#include "log/rows/writeset_row.h"
#include "schema/common/ddl_text.h"
#include "schema/relations/view_changes.h"
#include "schema/relations/view_rows.h"
#include "tables/apply_internal.h"
#include "transaction/capture/capture.h"

#define IS_FIRST 1
#define IS_CONCURRENT 2
#define HAS_CHANGES 4

#define BYTES_PER_OPERATION (32 * 1024)

/* ---- the origin ---- */

void
view_rows_note(DdlStatement *statement)
{
	const CreateTableAsStmt *create = ddl_made_by_query(statement->node);
	const RefreshMatViewStmt *refresh = (RefreshMatViewStmt *) statement->node; /* if not `create` */
	bool		fills = create != NULL ? create->objtype == OBJECT_MATVIEW && !create->into->skipData : !refresh->skipData;
	ListCell   *cell;

	if (!fills)
		return;
	foreach(cell, statement->effects.touched)
	{
		const ObjectAddress *object = lfirst(cell);

		if (object->classId != RelationRelationId || get_rel_relkind(object->objectId) != RELKIND_MATVIEW)
			continue;
		statement->filled_view = object->objectId;
		statement->view_stays_readable = create == NULL && refresh->concurrent;
		statement->record.view_rows_follow = true;
		return;
	}
}

typedef struct ViewCapture
{
	Relation	view;
	uint8		flags;			/* of the next operation */
	StringInfoData removals;	/* empty if all rows are sent */
	StringInfoData rows;
	uint32		count;
} ViewCapture;

static void
add_operation(ViewCapture *capture)
{
	StringInfoData change;

	initStringInfo(&change);
	pq_sendbyte(&change, WRITESET_VIEW_ROWS);
	pq_sendint64(&change, 0);	/* a view has no table id */
	pq_sendbyte(&change, capture->flags | (capture->removals.len > 0 ? HAS_CHANGES : 0));
	writeset_put_text(&change, get_namespace_name(RelationGetNamespace(capture->view)));
	writeset_put_text(&change, RelationGetRelationName(capture->view));
	if ((capture->flags & IS_FIRST) != 0)
		appendBinaryStringInfo(&change, capture->removals.data, capture->removals.len);
	pq_sendint32(&change, capture->count);
	appendBinaryStringInfo(&change, capture->rows.data, capture->rows.len);
	capture_add_rows(change.data, change.len);
	pfree(change.data);
	resetStringInfo(&capture->rows);
	capture->count = 0;
	capture->flags &= ~IS_FIRST;
}

static bool
add_row(void *context, TupleTableSlot *slot)
{
	ViewCapture *capture = context;

	if (capture->rows.len >= BYTES_PER_OPERATION)
		add_operation(capture);
	slot_getallattrs(slot);
	writeset_put_new_row(&capture->rows, capture->view, slot, NULL);
	capture->count++;
	return true;
}

/* The text of a composite value must reach the log before the next change of its type. */
static void
lock_composite_types(Relation view)
{
	ListCell   *cell;

	for (int i = 0; i < RelationGetNumberOfAttributes(view); i++)
		foreach(cell, composites_within(NIL, TupleDescAttr(RelationGetDescr(view), i)->atttypid))
			LockRelationOid(lfirst_oid(cell), AccessShareLock);
}

void
view_rows_capture(Oid relid, bool is_concurrent)
{
	ViewCapture capture = {.view = table_open(relid, AccessShareLock),
						   .flags = is_concurrent ? IS_FIRST | IS_CONCURRENT : IS_FIRST};

	/* An event trigger may have emptied the view again, by a statement that is replicated. */
	if (RelationIsPopulated(capture.view))
	{
		lock_composite_types(capture.view);
		initStringInfo(&capture.rows);
		initStringInfo(&capture.removals);
		view_changes_capture(capture.view, is_concurrent, &capture.removals, add_row, &capture);
		add_operation(&capture);
		pfree(capture.removals.data);
		pfree(capture.rows.data);
	}
	table_close(capture.view, NoLock);
}

/* ---- the other nodes ---- */

Oid
view_rows_find(char *schema_name, char *view_name, LOCKMODE mode)
{
	Oid			relid;

	apply_note_table(schema_name, view_name);
	relid = RangeVarGetRelid(makeRangeVar(schema_name, view_name, -1), mode, true);
	if (!OidIsValid(relid) || get_rel_relkind(relid) != RELKIND_MATVIEW || !relation_has_replicated_schema(relid))
		return InvalidOid;
	return relid;
}

static void
mark_populated(Oid relid, bool is_populated)
{
	Relation	view = table_open(relid, NoLock);

	if (RelationIsPopulated(view) != is_populated)
		SetMatViewPopulatedState(view, is_populated);
	table_close(view, NoLock);
}

void
view_rows_renew(Oid relid, bool is_populated)
{
	table_apply_renew(relid);
	mark_populated(relid, is_populated);
}

static void
delete_rows(Oid relid)
{
	Relation	view = table_open(relid, NoLock);

	table_apply_delete_rows(view);
	table_close(view, NoLock);
	CommandCounterIncrement();
	mark_populated(relid, true);
}

/* The operations of one refresh follow each other, and the first decides for all of them. */
static void
apply_changes(WriteSetReader *reader, Oid relid, bool is_first)
{
	static bool takes_changes = false;

	if (is_first)
		takes_changes = view_changes_remove_rows(reader, relid);
	if (takes_changes)
		row_apply_view_rows(reader, relid, 0);
	else
		for (uint32 count = writeset_read_u32(reader); count > 0; count--)
			writeset_skip_row(reader);
}

static void
apply_all_rows(WriteSetReader *reader, Oid relid, bool is_first, bool is_concurrent)
{
	if (is_first && is_concurrent)
		delete_rows(relid);
	else if (is_first)
		view_rows_renew(relid, true);

	/* As in REFRESH, rows in a new file are frozen: an older snapshot must not find the view empty. */
	row_apply_view_rows(reader, relid, is_concurrent ? 0 : TABLE_INSERT_FROZEN);
}

void
view_rows_apply(WriteSetReader *reader)
{
	uint8		flags = writeset_read_u8(reader);
	char	   *schema_name = writeset_read_text(reader);
	char	   *view_name = writeset_read_text(reader);
	bool		is_concurrent = (flags & IS_CONCURRENT) != 0;
	Oid			relid;

	if ((flags & ~(IS_FIRST | IS_CONCURRENT | (is_concurrent ? HAS_CHANGES : 0))) != 0 ||
		strlen(schema_name) >= NAMEDATALEN || strlen(view_name) >= NAMEDATALEN)
		writeset_malformed("invalid flags or name of a materialized view");
	relid = view_rows_find(schema_name, view_name, is_concurrent ? ExclusiveLock : AccessExclusiveLock);
	if (!OidIsValid(relid))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("log entry fills unknown materialized view \"%s.%s\"", schema_name, view_name)));
	if ((flags & HAS_CHANGES) != 0)
		apply_changes(reader, relid, (flags & IS_FIRST) != 0);
	else
		apply_all_rows(reader, relid, (flags & IS_FIRST) != 0, is_concurrent);
	pfree(schema_name);
	pfree(view_name);
}
