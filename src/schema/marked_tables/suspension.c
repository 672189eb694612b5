/*
 * suspension.c
 *	  Begins and ends the suspension of marked tables on one node; see the header.
 *
 * Locks: ACCESS EXCLUSIVE on the tables and their sequences.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "libpq/pqformat.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"

#include "base/catalog/replicated_tables.h"
#include "base/catalog/suspended_tables.h"
#include "base/util/error_names.h"
#include "base/util/internal_query.h"
#include "base/util/own_locks.h"
#include "base/util/relation_name.h"
#include "log/sequences/interleaving.h"
#include "log/sequences/sequences.h"
#include "schema/marked_tables/suspension.h"
#include "schema/marked_tables/table_history.h"
#include "tables/apply_internal.h"
#include "tables/definitions/defined_table.h"
#include "tables/definitions/table_dependents.h"
#include "tables/rows/existing_copy.h"

static char *
sum_text(const TableSum *sum)
{
	return psprintf(UINT64_FORMAT " " UINT64_FORMAT " " UINT64_FORMAT,
					(uint64) sum->row_count, (uint64) sum->hash.high, (uint64) sum->hash.low);
}

static void
begin_operation(StringInfo operation, WriteSetOperation kind, uint64 table_id)
{
	initStringInfo(operation);
	pq_sendbyte(operation, kind);
	pq_sendint64(operation, table_id);
}

/* ---- suspending ---- */

/* Returns the checksum of this node's rows.  On the origin, which passes NULL, that is the cluster's. */
static char *
freeze(Oid relid, uint64 table_id, const char *shared_sum)
{
	char	   *own_sum = sum_text(existing_copy_sums(relid, 0));

	/* The resumption compares with this checksum, so it must be that of the last shared state. */
	Assert(own_locks_include(relid, AccessExclusiveLock));
	replicated_table_forget_locally(table_id);
	interleaving_end(relid);
	suspended_table_add(relid, table_id, shared_sum != NULL ? shared_sum : own_sum, own_sum);
	return own_sum;
}

void
suspension_begin(StringInfo operation, Oid relid)
{
	uint64		table_id = replicated_table_by_relid(relid)->table_id;

	Assert(relation_is_marked(relid));
	begin_operation(operation, WRITESET_TABLE_SUSPEND, table_id);
	writeset_put_text(operation, freeze(relid, table_id, NULL));

	/* The end of the interleaving has moved the sequences past all values that other nodes have used. */
	sequences_put_places(operation, relid);
	table_history_store_operation(table_id, operation);
}

void
suspension_apply(WriteSetReader *reader, uint64 table_id)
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
	LockRelationOid(relid, AccessExclusiveLock);
	(void) freeze(relid, table_id, writeset_read_text(reader));
	sequences_restart_at_places(reader, relid);
	begin_operation(&operation, WRITESET_TABLE_SUSPEND, table_id);
	appendBinaryStringInfo(&operation, reader->data.data + start, reader->data.cursor - start);
	table_history_store_operation(table_id, &operation);
}

/* ---- is this node upgraded? ---- */

static Oid
find_copy(const NewTable *table)
{
	return get_relname_relid(table->table_name, get_namespace_oid(table->schema_name, true));
}

char *
suspension_other_tables(const Marking *marking)
{
	List	   *left = suspended_tables_list();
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
suspension_missed_change(Oid relid, const NewTable *table)
{
	InternalIdentity saved;
	char	   *defaults;
	List	   *sums;

	if (!relation_is_suspended(relid))
		return NULL;
	internal_identity_assume(&saved);
	defaults = defined_table_other_defaults(relid, table->definition);
	internal_identity_restore(&saved);
	if (defaults != NULL)
		return defaults;

	/* This is all that shows of a missed migration which changes only rows. */
	sums = internal_query_texts("SELECT shared_checksum, own_checksum FROM quorum.suspended_table WHERE relation = $1",
								OID_PARAMETER(relid));
	if (sums == NIL || strcmp(linitial(sums), sum_text(&table->sum)) == 0 ||
		strcmp(lsecond(sums), sum_text(&table->sum)) == 0 ||
		strcmp(lsecond(sums), sum_text(existing_copy_sums(relid, 0))) != 0)
		return NULL;
	return pstrdup("The rows have changed since the suspension on the resuming node, but not on this copy.");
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
		comparison->difference = suspension_missed_change(relid, comparison->table);
}

static char *
why_copy_is_behind(Oid relid, const NewTable *table, bool overwrite)
{
	Comparison	comparison = {table};
	const ErrorData *error;

	/* Apply retries every few seconds.  If it waited for the lock, it would abort the upgrade or a backup. */
	if (!ConditionalLockRelationOid(relid, AccessExclusiveLock) || find_copy(table) != relid)
		return "The table is in use.";
	if (get_rel_relkind(relid) != RELKIND_RELATION)
		return "The relation is not an ordinary table.";

	/* This fails if the definition needs a type, function or table that the upgrade creates. */
	error = table_try(compare_copy, &comparison, true);
	if (error != NULL)
		return psprintf("The new definition cannot be created here: %s.", error->message);
	if (comparison.difference != NULL || overwrite || table_sum_equal(existing_copy_sums(relid, 0), &table->sum))
		return comparison.difference;
	if (!upgrade_is_confirmed(true))
		return "The rows differ. If the upgrade is complete, call quorum.resume_tables(overwrite => true) on this "
			"node, which then gets the cluster's rows.";
	(void) existing_copy_take_rows(relid, table, true); /* empties the copy, so that the marking fills it */
	return NULL;
}

void
suspension_require_upgrade(const Marking *marking)
{
	/* Asked first, so that a new confirmation waits for an attempt that may have seen an unfinished upgrade. */
	bool		is_confirmed = !suspended_tables_exist() || upgrade_is_confirmed(false);
	const char *reason = suspension_other_tables(marking);
	List	   *suspended = suspended_tables_list();
	ListCell   *cell;

	foreach(cell, marking->tables)
	{
		Oid			relid = find_copy(lfirst(cell));

		if (reason != NULL || !list_member_oid(suspended, relid))
			continue;
		reason = why_copy_is_behind(relid, lfirst(cell), marking->overwrite);
		if (reason != NULL)
			reason = psprintf("Table \"%s\": %s", ((NewTable *) lfirst(cell))->table_name, reason);
	}

	/* Nothing in the tables shows whether a migration is still to come, not even equal rows. */
	if (reason != NULL || !is_confirmed)
		suspension_report_not_upgraded(reason != NULL ? reason : SUSPENSION_AWAITS_CALL);
}

void
suspension_report_not_upgraded(const char *reason)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE), errname(ERRNAME_NOT_UPGRADED),
			 errmsg("the tables were resumed, but this node is not upgraded yet"),
			 errdetail_internal("%s", reason),
			 errhint("Run the application's upgrade on this node, with quorum.ddl set to \"local\". "
					 "Then call quorum.resume_tables() on this node.")));
}

const char *
suspension_stops_apply(const ErrorData *error)
{
	return error_has_name(error, ERRNAME_NOT_UPGRADED) ? error->detail : NULL;
}

void
suspension_refuse_rejoin(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("cannot rejoin with tables that have been suspended"),
			 errdetail("The application's upgrade must run on this server before it shares the tables again."),
			 errhint("Call quorum.leave_cluster(force => true), or quorum.release_server() if the server has left "
					 "already. Complete the upgrade here. When the cluster has resumed the tables, remove the old "
					 "member, and call quorum.join_cluster(..., overwrite => true).")));
}

/* ---- resuming ---- */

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
