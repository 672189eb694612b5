/*
 * sql_functions.c
 *	  Searches the body of a SQL function for a call; see the header.
 *
 * Process: any that has a database.  Locks: none.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "utils/builtins.h"
#include "utils/syscache.h"

#include "base/util/sql_functions.h"

/* A SQL-standard body is stored as a parse tree, which names the called function by OID. */
static bool
body_may_call(HeapTuple function, const char *name, Oid called)
{
	bool		is_null;
	Datum		source = SysCacheGetAttr(PROCOID, function, Anum_pg_proc_prosrc, &is_null);
	Datum		body;

	if (!is_null && strcasestr(TextDatumGetCString(source), name) != NULL)
		return true;
	body = SysCacheGetAttr(PROCOID, function, Anum_pg_proc_prosqlbody, &is_null);
	return !is_null && strstr(TextDatumGetCString(body), psprintf(":funcid %u ", called)) != NULL;
}

bool
sql_function_may_call(Oid function, const char *name, Oid called)
{
	HeapTuple	tuple;
	bool		is_needed;

	if (function < FirstNormalObjectId || !IsTransactionState())
		return false;
	tuple = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
	if (!HeapTupleIsValid(tuple))
		return false;
	is_needed = ((Form_pg_proc) GETSTRUCT(tuple))->prolang == SQLlanguageId && body_may_call(tuple, name, called);
	ReleaseSysCache(tuple);
	return is_needed;
}

Oid
own_function_oid(const char *name, int count, const Oid *types)
{
	return GetSysCacheOid3(PROCNAMEARGSNSP, Anum_pg_proc_oid, CStringGetDatum(name),
						   PointerGetDatum(buildoidvector(types, count)), ObjectIdGetDatum(get_namespace_oid("quorum", true)));
}
