/*
 * c_functions.c
 *	  Looks up the link symbols and libraries of C functions; see the header.
 *
 * Process: any that has a database.  Locks: none.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "utils/builtins.h"
#include "utils/syscache.h"

#include "base/util/c_functions.h"

/* A text column of pg_proc.  NULL unless the function is written in C. */
static char *
property_of(Oid function, AttrNumber column)
{
	HeapTuple	tuple = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
	char	   *result = NULL;
	bool		is_null;
	Datum		value;

	if (!HeapTupleIsValid(tuple))
		return NULL;
	value = SysCacheGetAttr(PROCOID, tuple, column, &is_null);
	if (!is_null && ((Form_pg_proc) GETSTRUCT(tuple))->prolang == ClanguageId)
		result = TextDatumGetCString(value);
	ReleaseSysCache(tuple);
	return result;
}

bool
c_function_is(Oid function, const char *symbol)
{
	char	   *own_symbol = property_of(function, Anum_pg_proc_prosrc);
	bool		result = own_symbol != NULL && strcmp(own_symbol, symbol) == 0;

	if (own_symbol != NULL)
		pfree(own_symbol);
	return result;
}

PGFunction
c_function_in_same_library(Oid function, const char *symbol)
{
	char	   *library = property_of(function, Anum_pg_proc_probin);

	if (library == NULL)
		elog(ERROR, "function %u is not written in C", function);
	return (PGFunction) load_external_function(library, symbol, true, NULL);
}
