/*
 * snapshot_send_schemas.c
 *	  quorum.schema_scripts(): the donor's replicated schemas as of the snapshot of a copy.
 *
 * Process: a donor's backend.  This is the first statement of its transaction, and pins the
 * catalogs (base/util/pinned_catalog.h), so DDL need not be held off while they are dumped.
 *
 * Locks: that of base/util/kept_files.c, until the session ends.
 */
#include "postgres.h"

#include "fmgr.h"
#include "funcapi.h"
#include "utils/builtins.h"
#include "utils/fmgrprotos.h"

#include "base/catalog/instance.h"
#include "base/util/internal_query.h"
#include "base/util/kept_files.h"
#include "base/util/pinned_catalog.h"
#include "replica/resync/snapshot_send_instance.h"
#include "schema/dump/schema_dump.h"

PG_FUNCTION_INFO_V1(quorum_hold_schemas);
PG_FUNCTION_INFO_V1(quorum_schema_scripts);

/* Receivers call it before their transaction. */
Datum
quorum_hold_schemas(PG_FUNCTION_ARGS)
{
	send_instance_prepare();
	if (in_home_database())
		kept_files_hold();
	PG_RETURN_VOID();
}

/*
 * VACUUM clears these flags in place once the last such object is dropped, so our snapshot sees that
 * too.  pg_dump trusts them, and has then left out an object that the snapshot still has.
 */
static void
check_table_flags(void)
{
	const char *table = internal_query_value(
		"SELECT relname FROM pg_catalog.pg_class AS c WHERE relpersistence <> 't' AND ("
		" NOT relhasindex AND c.oid IN"
		"  (SELECT indrelid FROM pg_catalog.pg_index AS i WHERE indisvalid AND i.xmax <> '0')"
		" OR NOT relhastriggers AND c.oid IN (SELECT tgrelid FROM pg_catalog.pg_trigger AS t WHERE t.xmax <> '0')"
		" OR NOT relhasrules AND c.oid IN (SELECT ev_class FROM pg_catalog.pg_rewrite AS r WHERE r.xmax <> '0'))"
		" LIMIT 1", 0, NULL, NULL);

	if (table != NULL)
		pinned_catalog_report_change(psprintf("Table \"%s\" has lost its last index, trigger or rule.", table));
}

Datum
quorum_schema_scripts(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	ListCell   *cell;

	InitMaterializedSRF(fcinfo, 0);
	catalog_pin();
	kept_files_note_snapshot();
	foreach(cell, internal_query_texts("SELECT schema_name FROM quorum.replicated_schema ORDER BY 1", 0, NULL, NULL))
	{
		Datum		values[2] = {
			DirectFunctionCall1(namein, CStringGetDatum(lfirst(cell))),
			CStringGetTextDatum(schema_dump(lfirst(cell)))
		};
		bool		nulls[2] = {false, false};

		tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
	}
	pinned_catalog_check_own_files();
	check_table_flags();
	return (Datum) 0;
}
