/*
 * extension_version.c
 *	  The version of the extension in this database; see the header.
 *
 * Locks: AccessShareLock on pg_extension, while it is read.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xlog.h"
#include "catalog/pg_extension.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/rel.h"

#include "base/catalog/extension_version.h"
#include "base/util/compat.h"

int
compare_versions(const char *one, const char *other)
{
	int			major[2] = {0, 0};
	int			minor[2] = {0, 0};

	(void) sscanf(one, "%d.%d", &major[0], &minor[0]);
	(void) sscanf(other, "%d.%d", &major[1], &minor[1]);
	return major[0] != major[1] ? major[0] - major[1] : minor[0] - minor[1];
}

ExtensionAge
extension_age(void)
{
	Relation	catalog = table_open(ExtensionRelationId, AccessShareLock);
	ExtensionAge age = EXTENSION_ABSENT;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	row;

	ScanKeyInit(&key, Anum_pg_extension_extname, BTEqualStrategyNumber, F_NAMEEQ,
				CStringGetDatum("pg_quorum"));
	scan = systable_beginscan(catalog, ExtensionNameIndexId, true, NULL, 1, &key);
	if (HeapTupleIsValid(row = systable_getnext(scan)))
	{
		bool		is_null;
		Datum		version = column_of_row(row, Anum_pg_extension_extversion, RelationGetDescr(catalog), &is_null);
		int			order = compare_versions(TextDatumGetCString(version), PREVIOUS_RELEASE);

		age = order < 0 ? EXTENSION_OUTDATED : order == 0 ? EXTENSION_PREVIOUS : EXTENSION_CURRENT;
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return age;
}

void
refuse_outdated_extension(void)
{
	if (extension_age() == EXTENSION_OUTDATED)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("extension \"pg_quorum\" has not been updated in this database yet"),
				 errdetail("The library needs version %s or later.", PREVIOUS_RELEASE),
				 RecoveryInProgress() ?
				 errhint("Upgrade the primary server, and wait until this standby has replayed the update.") :
				 errhint("The server updates it after a start, so try again in a moment. If this persists, "
						 "see the server log, or run ALTER EXTENSION pg_quorum UPDATE.")));
}
