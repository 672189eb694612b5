/*
 * databases_view.c
 *	  The function beneath quorum.databases: which databases of this server are replicated, and why not.
 *
 * Runs in client backends of any database, and never waits for the log.  Locks: those of the shared
 * catalogs.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/pg_database.h"
#include "fmgr.h"
#include "funcapi.h"
#include "utils/tuplestore.h"

#include "api/views/view_row.h"
#include "base/catalog/database_state.h"
#include "base/catalog/instance.h"
#include "base/node/config.h"
#include "base/util/catalog_scan.h"
#include "base/util/compat.h"
#include "schema/databases/database_stage.h"
#include "transaction/remote/node_check.h"

PG_FUNCTION_INFO_V1(quorum_node_databases);

typedef struct Standing
{
	const char *state;
	const char *reason;
} Standing;

static Standing
standing_of_home(void)
{
	switch (database_state())
	{
		case DATABASE_COMPLETE:
			return (Standing) {"replicated", NULL};
		case DATABASE_INCOMPLETE:
			return (Standing) {"replicated", "capture is incomplete: call replicate_database() again"};
		case DATABASE_NOT_REPLICATED:
			return (Standing) {"local", "not replicated as a whole; see quorum.tables"};
		case DATABASE_UNKNOWN:
			break;
	}
	return (Standing) {NULL, "the server is starting"};
}

static Standing
standing_of_tagged(const TaggedDatabase *database)
{
	if (database->is_dropped)
		return (Standing) {"dropped", "this node has yet to remove it"};
	switch (database_stage(database->oid))
	{
		case STAGE_ADOPTING:
			return (Standing) {"adopting", "this node's copy is becoming replicated"};
		case STAGE_RECEIVING:
			return (Standing) {"adopting", "it waits for another node's copy"};
		case STAGE_RELEASED:
			return (Standing) {"local", "its adoption was canceled"};
		case STAGE_NEEDS_EXTENSION:
			return (Standing) {"replicated", "this node has yet to install or update the extension"};
		default:
			return (Standing) {"replicated", NULL};
	}
}

static Standing
standing_of(const FormData_pg_database *database)
{
	const TaggedDatabase *tagged = tagged_database_by_oid(database->oid);

	if (tagged != NULL)
		return standing_of_tagged(tagged);
	if (strcmp(NameStr(database->datname), quorum_database) == 0)
		return standing_of_home();
	if (!database->datallowconn)
		return (Standing) {"local", "it does not accept connections"};
	if (!instance_is_replicated())
		return (Standing) {"local", "replicate_instance() has not been called"};
	return (Standing) {"local", "it was created locally, or replicate_instance() could not adopt it"};
}

Datum
quorum_node_databases(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	ListCell   *cell;

	require_shared_state();
	InitMaterializedSRF(fcinfo, 0);
	foreach(cell, catalog_scan(DatabaseRelationId, DatabaseNameIndexId, NULL, 0, NULL))
	{
		const FormData_pg_database *database = (Form_pg_database) GETSTRUCT((HeapTuple) lfirst(cell));
		Standing	standing = standing_of(database);
		RowBuilder	row = {0};

		put_foreign_text(&row, NameStr(database->datname));
		put_text(&row, standing.state);
		put_text(&row, standing.reason);
		put(&row, ObjectIdGetDatum(database->oid));
		tuplestore_putvalues(result->setResult, result->setDesc, row.values, row.nulls);
	}
	return (Datum) 0;
}
