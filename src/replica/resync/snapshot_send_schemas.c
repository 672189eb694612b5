/*
 * snapshot_send_schemas.c
 *	  quorum.schema_scripts(): the donor's replicated schemas as of the snapshot of a copy.
 *
 * Process: a donor's backend.  This is the first statement of its transaction, and pins the
 * catalogs (base/util/pinned_catalog.h), so DDL need not be held off while they are dumped.
 *
 * Locks: none that outlast the call.
 */
#include "postgres.h"

#include "fmgr.h"
#include "funcapi.h"
#include "utils/builtins.h"
#include "utils/fmgrprotos.h"

#include "base/node/log_format.h"
#include "base/util/internal_query.h"
#include "base/util/pinned_catalog.h"
#include "replica/resync/snapshot_send_instance.h"
#include "schema/dump/schema_dump.h"

PG_FUNCTION_INFO_V1(quorum_hold_schemas);
PG_FUNCTION_INFO_V1(quorum_schema_scripts);

/* Receivers call it before their transaction, because a donor with release 1.1 locks out DDL here. */
Datum
quorum_hold_schemas(PG_FUNCTION_ARGS)
{
	send_instance_prepare();
	PG_RETURN_VOID();
}

Datum
quorum_schema_scripts(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	ListCell   *cell;

	InitMaterializedSRF(fcinfo, 0);
	catalog_pin();
	foreach(cell, internal_query_texts("SELECT schema_name FROM quorum.replicated_schema ORDER BY 1", 0, NULL, NULL))
	{
		Datum		values[2] = {
			DirectFunctionCall1(namein, CStringGetDatum(lfirst(cell))),
			CStringGetTextDatum(schema_dump(lfirst(cell), log_format_in_force() >= LOG_FORMAT_EXACT_COPY))
		};
		bool		nulls[2] = {false, false};

		tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
	}
	send_check_own_files();
	return (Datum) 0;
}
