/*
 * repeated_reindex.c
 *	  Logs a REINDEX or a refresh of a collation version, for tables/indexes/reindex_queue.h.
 *
 * The contents of an index are each node's own.  But what makes an operator rebuild one, such as
 * bloat or a new C library, concerns all nodes.  The statement is logged once it has succeeded, so
 * PostgreSQL has checked the privileges.  Where nothing can be logged, it stays local.
 *
 * Process: client backends.  Locks: ACCESS SHARE on the relation that is named.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_database.h"
#include "catalog/pg_namespace.h"
#include "commands/dbcommands.h"
#include "commands/extension.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "base/catalog/replicated_schemas.h"
#include "base/node/config.h"
#include "base/node/workers.h"
#include "schema/indexes/repeated_reindex.h"
#include "tables/indexes/reindex_queue.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/effects/analyzed_tables.h"
#include "transaction/capture/rows/written_tables.h"

static void
log_request(ReindexTarget target, Oid schema, const char *name)
{
	StringInfoData operation;

	initStringInfo(&operation);
	pq_sendbyte(&operation, WRITESET_REINDEX);
	pq_sendint64(&operation, 0);
	pq_sendbyte(&operation, target);
	pq_sendint32(&operation, maintenance_work_mem);
	writeset_put_text(&operation, OidIsValid(schema) ? get_namespace_name(schema) : "");
	writeset_put_text(&operation, name);
	capture_add_rows(operation.data, operation.len);
}

static void
log_reindex(const ReindexStmt *statement)
{
	if (statement->relation != NULL)
	{
		Oid			relid = RangeVarGetRelid(statement->relation, AccessShareLock, true);

		if (OidIsValid(relid) && relation_has_replicated_schema(relid))
			log_request(TARGET_RELATION, get_rel_namespace(relid), get_rel_name(relid));
	}
	else if (statement->kind == REINDEX_OBJECT_SCHEMA)
	{
		Oid			schema = get_namespace_oid(statement->name, true);

		if (OidIsValid(schema) && schema_is_replicated(schema))
			log_request(TARGET_SCHEMA, schema, "");
	}
	else if (statement->kind == REINDEX_OBJECT_DATABASE)
		log_request(TARGET_DATABASE, InvalidOid, "");
}

static void
log_refresh(Oid collation)
{
	HeapTuple	row = SearchSysCacheCopy1(COLLOID, ObjectIdGetDatum(collation));
	Form_pg_collation form;

	if (!HeapTupleIsValid(row))
		return;
	form = (Form_pg_collation) GETSTRUCT(row);
	if (form->collnamespace == PG_CATALOG_NAMESPACE || schema_is_replicated(form->collnamespace))
		log_request(TARGET_COLLATION, form->collnamespace, NameStr(form->collname));
}

void
repeated_reindex_utility(UtilityCall *call)
{
	Node	   *node = call->statement->utilityStmt;
	bool		is_repeated =
		IsA(node, ReindexStmt) || IsA(node, AlterCollationStmt) || IsA(node, AlterDatabaseRefreshCollStmt);

	utility_goes_on(call);

	/* An extension's script runs on each node. */
	if (!is_repeated || am_apply_worker || creating_extension || quorum_ddl == DDL_LOCAL ||
		!in_quorum_database() || !database_capture_is_complete() || !maintenance_can_be_logged())
		return;

	/* Commit the rebuild first, so that its work is not lost if the entry is refused. */
	if (IsA(node, ReindexStmt) && !IsInTransactionBlock(call->context == PROCESS_UTILITY_TOPLEVEL))
	{
		if (ActiveSnapshotSet())
			PopActiveSnapshot();
		CommitTransactionCommand();
		StartTransactionCommand();
		if (!maintenance_can_be_logged())
			return;
	}
	PushActiveSnapshot(GetTransactionSnapshot());
	if (IsA(node, ReindexStmt))
		log_reindex((ReindexStmt *) node);
	else if (IsA(node, AlterCollationStmt))
		log_refresh(get_collation_oid(((AlterCollationStmt *) node)->collname, true));
	else if (get_database_oid(((AlterDatabaseRefreshCollStmt *) node)->dbname, true) == MyDatabaseId)
		log_refresh(DEFAULT_COLLATION_OID);
	PopActiveSnapshot();
}

void
repeated_reindex_defer_refresh(DdlStatement *statement)
{
	statement->stop = database_capture_is_complete();
}
