/*
 * catalog_values.c
 *	  Reads values that only the server makes; see the header.
 *
 * Process: any with a database connection.  Locks: none.
 */
#include "postgres.h"

#include "access/transam.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "utils/builtins.h"

#include "log/rows/catalog_values.h"

#define CONSTANT_TYPE ":consttype "

static bool
is_statistics(Oid type)
{
	return type == PG_NDISTINCTOID || type == PG_DEPENDENCIESOID;	/* a pg_mcv_list has OIDs of types */
}

void
catalog_values_install(FmgrInfo *receive, Oid type)
{
	if (type == PG_NODE_TREEOID)
		receive->fn_addr = textrecv;
	else if (is_statistics(type))
		receive->fn_addr = bytearecv;
}

static bool
has_constant_of_users(const char *tree)
{
	for (const char *c = strstr(tree, CONSTANT_TYPE); c != NULL; c = strstr(c + 1, CONSTANT_TYPE))
		if (atooid(c + strlen(CONSTANT_TYPE)) >= FirstNormalObjectId)
			return true;
	return false;
}

void
catalog_values_check(Oid type, const char *bytes, uint32 length)
{
	if (type != PG_NODE_TREEOID && !is_statistics(type))
		return;

	/*
	 * On another node the OID may be that of another type, whose output function pg_get_expr() would
	 * call with the constant's bytes.  That can crash the server, so no ordinary role may cause it.
	 */
	if (type == PG_NODE_TREEOID && !superuser() && has_constant_of_users(pnstrdup(bytes, length)))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot replicate a stored expression with a constant of a user-defined type"),
				 errdetail("The expression names the type by its OID, which differs from node to node."),
				 errhint("Store the result of pg_get_expr() instead.")));
}
