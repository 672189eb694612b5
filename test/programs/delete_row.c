/*
 * delete_row.c
 *	  delete_row(regclass, tid) deletes a row of a materialized view on this node only.
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/table.h"
#include "fmgr.h"

PG_MODULE_MAGIC;
PG_FUNCTION_INFO_V1(delete_row);

Datum
delete_row(PG_FUNCTION_ARGS)
{
	Relation	view = table_open(PG_GETARG_OID(0), RowExclusiveLock);

	simple_heap_delete(view, (ItemPointer) PG_GETARG_POINTER(1));
	table_close(view, NoLock);
	PG_RETURN_VOID();
}
