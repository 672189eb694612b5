/*
 * apply_large_object.c
 *	  apply_large_object(bytea) applies one change of a large object, from its OID on, as the apply
 *	  worker would.  Compiled together with the sources that it tests.
 */
#include "postgres.h"

#include "fmgr.h"
#include "utils/acl.h"

#include "tables/apply_internal.h"
#include "tables/definitions/table_definition.h"
#include "tables/rows/large_object_apply.h"
#include "transaction/capture/rows/large_objects.h"
#include "transaction/sessions/writer.h"

PG_MODULE_MAGIC;
PG_FUNCTION_INFO_V1(apply_large_object);

bool		apply_is_tentative = false;

bool
writer_is_multi_primary(void)
{
	return false;
}

Oid
role_of_nobody(void)
{
	return get_role_oid("nobody", false);
}

void
large_objects_block_local_commits(void)
{
}

Datum
apply_large_object(PG_FUNCTION_ARGS)
{
	bytea	   *bytes = PG_GETARG_BYTEA_PP(0);
	WriteSetReader reader;

	writeset_read_rows_begin(&reader, VARDATA_ANY(bytes), VARSIZE_ANY_EXHDR(bytes));
	(void) large_object_apply(&reader, writeset_read_u64(&reader));
	PG_RETURN_VOID();
}
