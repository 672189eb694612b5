/*
 * suspension.c
 *	  Begins and ends the suspension of marked tables on one node; see the header.
 *
 * Locks: EXCLUSIVE on the tables that are suspended; ACCESS EXCLUSIVE in the resync of a late node.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "libpq/pqformat.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"

#include "base/catalog/replicated_tables.h"
#include "base/catalog/suspended_tables.h"
#include "base/node/workers.h"
#include "base/util/error_names.h"
#include "base/util/internal_query.h"
#include "base/util/relation_name.h"
#include "ipc/apply/resync_state.h"
#include "log/sequences/interleaving.h"
#include "log/sequences/sequences.h"
#include "schema/marked_tables/suspension.h"
#include "schema/marked_tables/table_history.h"
#include "tables/apply_internal.h"
#include "tables/definitions/defined_table.h"
#include "tables/definitions/table_dependents.h"
#include "tables/rows/referenced_rows.h"

static void
begin_operation(StringInfo operation, WriteSetOperation kind, uint64 table_id)
{
	initStringInfo(operation);
	pq_sendbyte(operation, kind);
	pq_sendint64(operation, table_id);
}

/* ---- suspending and resuming ---- */

/* The record comes first, because the triggers of a suspended table are dropped without blocking readers. */
static void
freeze(Oid relid, uint64 table_id, bool is_stale)
{
	LockRelationOid(relid, ExclusiveLock);
	suspended_tables_expect_resumption(false);
	suspended_table_add(relid, table_id, is_stale);
	replicated_table_forget_locally(table_id);
	interleaving_end(relid);
}

void
suspension_begin(StringInfo operation, Oid relid)
{
	uint64		table_id = replicated_table_by_relid(relid)->table_id;

	Assert(relation_is_marked(relid));
	freeze(relid, table_id, false);
	begin_operation(operation, WRITESET_TABLE_SUSPEND, table_id);
	writeset_put_text(operation, "");

	/* The end of the interleaving has moved the sequences past all values that other nodes have used. */
	sequences_put_places(operation, relid);
	table_history_store_operation(table_id, operation);
}

void
suspension_apply(WriteSetReader *reader, uint64 table_id, bool is_stale)
{
	const ReplicatedTable *table = replicated_table_by_id(table_id);
	Oid			relid = table != NULL ? table->relid : InvalidOid;
	int			start = reader->data.cursor;
	StringInfoData operation;

	if (!relation_is_marked(relid))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("log entry suspends unknown table number " UINT64_FORMAT, table_id)));
	apply_note_relation(relid);
	freeze(relid, table_id, is_stale);
	(void) writeset_read_text(reader);
	sequences_restart_at_places(reader, relid);
	begin_operation(&operation, WRITESET_TABLE_SUSPEND, table_id);
	appendBinaryStringInfo(&operation, reader->data.data + start, reader->data.cursor - start);
	table_history_store_operation(table_id, &operation);
}

void
suspension_end(const Marking *marking)
{
	StringInfoData operation;

	Assert(marking->resumes);
	suspended_tables_release_all();
	begin_operation(&operation, WRITESET_TABLE_MARK, 0);
	marking_put(&operation, marking);
	table_history_store_operation(0, &operation);
}

/* ---- rule 2: is this node upgraded? ---- */

static Oid
find_copy(const NewTable *table)
{
	return relation_in_schema(table->schema_name, table->table_name);
}

static char *
other_tables(const Marking *marking)
{
	List	   *left = suspended_tables_list(REFERENCED_NONE);
	ListCell   *cell;

	foreach(cell, suspended_tables_exist() ? marking->tables : NIL)
	{
		const NewTable *table = lfirst(cell);
		char	   *name = quote_qualified_identifier(table->schema_name, table->table_name);

		left = list_delete_oid(left, find_copy(table));
		if (!OidIsValid(find_copy(table)) &&
			internal_query_value("SELECT 1 FROM quorum.suspended_table"
								 " WHERE format('%I.%I', schema_name, table_name) = $1", TEXT_PARAMETER(name)) != NULL)
			return psprintf("The node has dropped or renamed table %s, but the resuming node has not.", name);
	}
	return left == NIL ? NULL :
		psprintf("The node has table %s, which the resuming node has dropped or renamed.",
				 qualified_name_of(linitial_oid(left)));
}

char *
suspension_why_behind(const Marking *marking)
{
	if (marking->origin_is_upgraded && suspended_tables_upgrade() == UPGRADE_IS_AWAITED)
		return pstrdup("No session with quorum.ddl set to \"local\" has committed anything there since the "
					   "suspension. If that node needs no upgrade, call quorum.resume_tables() there.");
	return other_tables(marking);
}

char *
suspension_other_defaults(Oid relid, const NewTable *table)
{
	InternalIdentity saved;
	char	   *difference;

	if (!relation_is_suspended(relid))
		return NULL;
	internal_identity_assume(&saved);
	difference = defined_table_other_defaults(relid, table->definition);
	internal_identity_restore(&saved);
	return difference;
}

/* ---- rule 3: late servers ---- */

void
suspension_report_late(const char *reason)
{
	/* An entry that is applied ahead of its commit may still be rejected. */
	if (!am_streaming_worker && !apply_is_tentative)
	{
		resync_state_note_late(suspended_tables_first_id());
		suspended_tables_expect_resumption(false);
	}

	/* The caller of quorum.resume_tables() gets only the message, and quorum.problems only the detail. */
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE), errname(ERRNAME_NOT_UPGRADED),
			 errmsg("the tables were resumed, but this node is not upgraded yet%s%s",
					reason != NULL ? ": " : "", reason != NULL ? reason : ""),
			 errdetail_internal("%s", reason != NULL ? reason :
								"If the upgrade is complete, call quorum.resume_tables() on this node."),
			 errhint("Run the application's upgrade on this node, with quorum.ddl set to \"local\". "
					 "Then call quorum.resume_tables() on this node.")));
}

const char *
suspension_stops_apply(const ErrorData *error)
{
	return error_has_name(error, ERRNAME_NOT_UPGRADED) ? error->detail : NULL;
}

typedef struct Comparison
{
	const NewTable *table;
	char	   *difference;
} Comparison;

static void
compare_copy(void *argument)
{
	Comparison *comparison = argument;
	Oid			relid = find_copy(comparison->table);

	comparison->difference = defined_table_difference(relid, comparison->table->definition);
	if (comparison->difference == NULL)
		comparison->difference = suspension_other_defaults(relid, comparison->table);
}

List *
suspension_require_definitions(const Marking *resumed)
{
	List	   *with_copy = NIL;
	const char *other_names;
	ListCell   *cell;

	suspended_tables_follow_catalog();	/* release 1.5 may have seen the upgrade */
	foreach(cell, suspended_tables_list(REFERENCED_ALL))
		LockRelationOid(lfirst_oid(cell), AccessExclusiveLock);
	other_names = other_tables(resumed);
	if (other_names != NULL)
		suspension_report_late(other_names);
	foreach(cell, resumed->tables)
	{
		Comparison	comparison = {lfirst(cell)};
		const ErrorData *error;

		if (!relation_is_suspended(find_copy(comparison.table)))
			continue;

		/* This fails if the definition needs a type, function or table that the upgrade creates. */
		error = table_try(compare_copy, &comparison, true);
		if (error != NULL)
			comparison.difference = psprintf("The new definition cannot be created here: %s.", error->message);
		if (comparison.difference != NULL)
			suspension_report_late(psprintf("Table \"%s\": %s", comparison.table->table_name, comparison.difference));
		with_copy = lappend(with_copy, lfirst(cell));
	}
	return with_copy;
}

List *
suspension_leave_copies(void)
{
	List	   *relids = suspended_tables_list(REFERENCED_ALL);
	List	   *unwritten = NIL;
	ListCell   *cell;

	foreach(cell, relids)
	{
		LockRelationOid(lfirst_oid(cell), AccessExclusiveLock);
		if (suspended_table_is_unwritten(lfirst_oid(cell)))
			unwritten = lappend_oid(unwritten, lfirst_oid(cell));
	}
	suspended_tables_release_all();
	foreach(cell, relids)
		replicated_table_leave_copy(lfirst_oid(cell), "copy");

	/* Only now, or rule 5 would hide a key that has been reused since the resumption. */
	foreach(cell, relids)
		referenced_rows_remember(lfirst_oid(cell), REFERENCES_ARE_OLDER);
	return unwritten;
}

/* ---- rule 4: joins ---- */

void
suspension_refuse_join(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("cannot join while the cluster has suspended tables"),
			 errdetail("Each member is upgrading its own copy, so there are no shared rows to receive."),
			 errhint("Call quorum.resume_tables() on a member first.")));
}

void
suspension_refuse_rejoin(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("cannot rejoin with tables that have been suspended"),
			 errdetail("The application's upgrade must run on this server before it shares the tables again."),
			 errhint("Call quorum.leave_cluster(force => true), or quorum.release_server() if the server has left "
					 "already. Complete the upgrade here, and call quorum.resume_tables(). When the cluster has "
					 "resumed the tables, remove the old member, and call quorum.join_cluster(..., overwrite => true).")));
}
