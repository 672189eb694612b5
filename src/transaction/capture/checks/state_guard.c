/*
 * state_guard.c
 *	  Only pg_quorum writes the tables of schema quorum; see the header.
 *
 * The rule is in the library and not in triggers, so it holds for every version of the extension and
 * whatever session_replication_role is.  It guards against accidents, such as a script that empties
 * all tables.  A superuser can lift it with allow_system_table_mods, as for the system catalogs.
 *
 * Locks: those of state_damage_find().
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/catalog/service_tables.h"
#include "base/catalog/state_damage.h"
#include "base/node/workers.h"
#include "base/util/action_guard.h"
#include "base/util/run_sql.h"
#include "transaction/capture/checks/state_guard.h"
#include "transaction/capture/rows/written_tables.h"
#include "transaction/sessions/may_write.h"

static int	function_depth = 0;
static int	own_function_depth = 0; /* of the outermost function in schema quorum; 0: none runs */
static bool was_overridden = false; /* in this transaction */

/* ---- who writes ---- */

/* The extension's PL/pgSQL functions all set their search path, so they all come here. */
void
state_guard_enter_function(Oid function)
{
	bool		is_ours = own_function_depth == 0 &&
		get_func_namespace(function) == get_namespace_oid("quorum", true);

	function_depth++;
	if (is_ours)
		own_function_depth = function_depth;
}

/* Also called after an error, so it must not read the catalogs. */
void
state_guard_leave_function(void)
{
	if (own_function_depth == function_depth--)
		own_function_depth = 0;
}

static void
check_write(Oid relid, Oid schema)
{
	Oid			extension;

	if ((am_apply_worker && !action_guard_is_active()) || schema != get_namespace_oid("quorum", true))
		return;

	/* The stored configuration runs code on every node, so no other role is ever exempt. */
	if (!superuser() && relid == service_table_relid(SERVICE_CONFIG))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("only a superuser may change the cluster's configuration")));
	if (own_function_depth > 0 || sql_is_running() || relid == get_relname_relid(SERVICE_DUMP_TABLE, schema))
		return;

	/* In a database without the extension, a schema of that name is the user's. */
	extension = get_extension_oid("pg_quorum", true);
	if (!OidIsValid(extension) || (creating_extension && CurrentExtensionObject == extension))
		return;
	if (!allowSystemTableMods)
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied: \"%s\" is an internal table of pg_quorum",
						get_rel_name(relid)),
				 errdetail("Only pg_quorum changes the tables of schema \"quorum\"."),
				 errhint("Exclude that schema from scripts that work on all tables.")));

	/* Sessions cache some of these tables. */
	CacheInvalidateRelcacheByRelid(relid);
	was_overridden = true;
}

void
state_guard_check_write(Oid relid)
{
	if (OidIsValid(relid))
		check_write(relid, get_rel_namespace(relid));
}

/*
 * The executor's targets are what remains after views, rules and WITH.  They are checked only now,
 * so that the server's own errors, for privileges and constraints, keep their precedence.
 */
void
state_guard_finish(QueryCall *call)
{
	ListCell   *cell;

	foreach(cell, call->query->estate->es_opened_result_relations)
	{
		Relation	target = ((ResultRelInfo *) lfirst(cell))->ri_RelationDesc;

		check_write(RelationGetRelid(target), RelationGetNamespace(target));
	}
	query_goes_on(call);
}

void
state_guard_utility(UtilityCall *call)
{
	const CopyStmt *copy = (CopyStmt *) call->statement->utilityStmt;

	if (IsA(copy, CopyStmt) && copy->is_from)
		state_guard_check_write(RangeVarGetRelid(copy->relation, NoLock, true));
	utility_goes_on(call);
}

/* ---- damage ---- */

static void
refuse_write(const char *damage)
{
	state_damage_request_check();
	ereport(ERROR,
			(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
			 errmsg("this node takes no writes: the tables of schema \"quorum\" are damaged"),
			 errdetail_internal("%s.", damage),
			 errhint("Connect to another node, and replace this one.")));
}

void
state_guard_check_unlisted(Relation relation)
{
	const TriggerDesc *triggers = relation->trigdesc;

	for (int i = 0; triggers != NULL && i < triggers->numtriggers; i++)
	{
		/* A trigger that came with a dump of release 1.0 is not internal. */
		if (!triggers->triggers[i].tgisinternal ||
			strcmp(triggers->triggers[i].tgname, CAPTURE_TRIGGER_NAME) != 0)
			continue;
		if (state_allows_idle_triggers())
			return;				/* its catalog lookups may have freed the triggers */

		/* Just after a start, an unfinished adoption cannot be told from damage. */
		gate_check_may_write();
		refuse_write(psprintf("quorum.replicated_table lacks table \"%s\"",
							  RelationGetRelationName(relation)));
	}
}

/* Without its row in quorum.replicated_schema, the database's DDL and new tables would be local. */
static void
check_database(void)
{
	const char *damage;

	if (am_apply_worker || MyBackendType == B_AUTOVAC_WORKER || proc_exit_inprogress ||
		!in_quorum_database() || !database_list_looks_lost())
		return;
	damage = state_damage_find();
	if (damage != NULL)
		refuse_write(damage);
}

pg_attribute_hot void
state_guard_xact(XactEvent event)
{
	if (event == XACT_EVENT_PRE_COMMIT || event == XACT_EVENT_PRE_PREPARE)
	{
		/* A repair by hand may take several transactions. */
		if (TransactionIdIsValid(GetTopTransactionIdIfAny()) && !was_overridden)
			check_database();
		return;
	}
	if (was_overridden && event == XACT_EVENT_COMMIT)
		state_damage_request_check();
	was_overridden = false;
}
