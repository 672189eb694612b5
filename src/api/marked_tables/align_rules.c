/*
 * align_rules.c
 *	  quorum.align_rules(): gives all nodes this node's rules of marked tables.
 *
 * Process: client backend.  It is a change of the caller's transaction, like a migration.
 *
 * Locks: ACCESS EXCLUSIVE on the tables, on all nodes.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "fmgr.h"
#include "utils/lsyscache.h"

#include "api/marked_tables/replicate.h"
#include "api/marked_tables/table_check.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/config.h"
#include "base/node/log_format.h"
#include "base/util/internal_query.h"
#include "schema/marked_tables/rule_constants.h"
#include "schema/marked_tables/rule_statements.h"

PG_FUNCTION_INFO_V1(quorum_align_rules);

static bool
is_users_marked_table(Oid relid)
{
	return relation_is_marked(relid) && get_rel_namespace(relid) != get_namespace_oid("quorum", false);
}

/* Without an argument, for all marked tables. */
Datum
quorum_align_rules(PG_FUNCTION_ARGS)
{
	ListCell   *cell;

	require_started_node();
	if (!rules_are_shared() || quorum_ddl == DDL_LOCAL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot send rules to the other nodes"),
				 rules_are_shared() ? errdetail("quorum.ddl is \"local\".") : errdetail("A member still runs pg_quorum 1.5."),
				 rules_are_shared() ? errhint("Set quorum.ddl to \"replicated\".") : errhint("Upgrade all members first.")));
	if (!PG_ARGISNULL(0) && !is_users_marked_table(PG_GETARG_OID(0)))
		ereport(ERROR,
				(errcode(ERRCODE_WRONG_OBJECT_TYPE),
				 errmsg("relation with OID %u is not a marked table", PG_GETARG_OID(0)),
				 errdetail("Only the tables that quorum.replicate() has marked have rules to align."),
				 errhint("See quorum.tables.")));
	foreach(cell, !PG_ARGISNULL(0) ? list_make1_oid(PG_GETARG_OID(0)) :
			internal_query_oids("SELECT relation::oid FROM quorum.replicated_table ORDER BY 1"))
	{
		if (!is_users_marked_table(lfirst_oid(cell)))
			continue;
		check_caller_may_replicate(lfirst_oid(cell));
		check_grantors(lfirst_oid(cell));
		rule_constants_align(lfirst_oid(cell));
	}
	PG_RETURN_VOID();
}
