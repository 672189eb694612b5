/*
 * own_privileges.c
 *	  Makes CREATE EXTENSION and ALTER EXTENSION UPDATE of pg_quorum grant what its scripts say,
 *	  and nothing else.  Runs in the backend or worker that executes the statement.
 *
 * Default privileges are meant for the application's objects.  On ours they would give control of
 * the cluster.  Released scripts cannot be corrected, so the rule stands here for all of them: a
 * script runs as in a database that has no default privileges.
 *
 * Locks: SHARE ROW EXCLUSIVE on pg_default_acl, to the end of the transaction.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/heaptoast.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/indexing.h"
#include "catalog/pg_default_acl.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "utils/guc.h"
#include "utils/rel.h"

#include "base/util/hook_call.h"
#include "base/util/internal_query.h"

/* Earlier releases gave a function's successor a suffix, as in node_status_1_5(). */
/* A signature lacks the optional arguments, so that a function can gain one. */
#define WITH_OUR_FUNCTIONS \
	"WITH f AS (SELECT oid, proname, proowner, proacl," \
	"  regexp_replace(proname, '_[0-9]+_[0-9]+$', '') || '('" \
	"  || array_to_string((proargtypes::oid[])[0:pronargs - pronargdefaults - 1], ' ') || ')' AS signature" \
	"  FROM pg_proc WHERE pronamespace = 'quorum'::regnamespace)"

/*
 * Before an update, which may drop them: the functions, and what an administrator has granted or
 * revoked on the newest one of each signature.
 */
static const char *const old_privileges_query =
	WITH_OUR_FUNCTIONS " SELECT jsonb_build_object('functions', (SELECT jsonb_agg(oid::int8) FROM f),"
	"   'changes', coalesce(jsonb_agg(jsonb_build_object('signature', signature, 'grantee', grantee,"
	"     'is_granted', now.grantee IS NOT NULL)), '[]'))"
	" FROM (SELECT DISTINCT ON (signature) * FROM f ORDER BY signature, proname DESC) o"
	" LEFT JOIN pg_init_privs i ON i.classoid = 'pg_proc'::regclass AND i.objoid = o.oid,"
	"   aclexplode(coalesce(proacl, acldefault('f', proowner))) now"
	"   FULL JOIN aclexplode(coalesce(i.initprivs, acldefault('f', proowner))) initial USING (grantee)"
	" WHERE (now.grantee IS NULL OR initial.grantee IS NULL)"
	"   AND (grantee = 0 OR grantee IN (SELECT oid FROM pg_roles WHERE NOT rolsuper))";

/* After it: the statements that make the same changes to the new functions of those signatures. */
static const char *const inherited_privileges_query =
	WITH_OUR_FUNCTIONS " SELECT string_agg(format(CASE WHEN is_granted THEN 'GRANT EXECUTE ON ROUTINE %s TO %s'"
	"   ELSE 'REVOKE ALL ON ROUTINE %s FROM %s' END, oid::regprocedure,"
	"   coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC')), ';')"
	" FROM f JOIN jsonb_to_recordset($1::jsonb->'changes') AS c (signature text, grantee oid, is_granted bool)"
	"   USING (signature)"
	" WHERE NOT $1::jsonb->'functions' @> to_jsonb(oid::int8)";

/* Returns the rows.  No other transaction sees them missing, and an error brings them back. */
static List *
remove_default_privileges(void)
{
	Relation	catalog = table_open(DefaultAclRelationId, ShareRowExclusiveLock);
	SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	List	   *rows = NIL;
	HeapTuple	row;

	while (HeapTupleIsValid(row = systable_getnext(scan)))
	{
		rows = lappend(rows, toast_flatten_tuple(row, RelationGetDescr(catalog)));
		CatalogTupleDelete(catalog, &row->t_self);
	}
	systable_endscan(scan);
	table_close(catalog, NoLock);
	CommandCounterIncrement();
	return rows;
}

/* The rows keep their OIDs, so their dependencies are valid again. */
static void
restore_default_privileges(const List *rows)
{
	Relation	catalog = table_open(DefaultAclRelationId, RowExclusiveLock);
	ListCell   *cell;

	foreach(cell, rows)
		CatalogTupleInsert(catalog, lfirst(cell));
	table_close(catalog, NoLock);
	CommandCounterIncrement();
}

/* After the script, so that pg_dump treats these privileges as the administrator's. */
static void
inherit_privileges(const char *old_privileges)
{
	char	   *statements = internal_query_value(inherited_privileges_query, TEXT_PARAMETER(old_privileges));
	int			nest_level;

	if (statements == NULL)
		return;
	nest_level = NewGUCNestLevel();
	(void) set_config_option("quorum.ddl", "local", PGC_SUSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0, false);
	internal_query_run(statements);
	AtEOXact_GUC(true, nest_level);
}

static bool
may_run_our_script(const Node *statement)
{
	const char *name;

	if (IsA(statement, CreateExtensionStmt))
		name = ((const CreateExtensionStmt *) statement)->extname;
	else if (IsA(statement, AlterExtensionStmt))
		name = ((const AlterExtensionStmt *) statement)->extname;
	else
		return false;
	return strcmp(name, "pg_quorum") == 0 && !XactReadOnly && superuser() &&
		OidIsValid(get_extension_oid(name, true)) == IsA(statement, AlterExtensionStmt);
}

void
own_privileges_utility(UtilityCall *call)
{
	const char *old_privileges = NULL;
	List	   *defaults;

	if (!may_run_our_script(call->statement->utilityStmt))
	{
		utility_goes_on(call);
		return;
	}
	if (IsA(call->statement->utilityStmt, AlterExtensionStmt))
		old_privileges = internal_query_value(old_privileges_query, 0, NULL, NULL);
	defaults = remove_default_privileges();
	utility_goes_on(call);
	restore_default_privileges(defaults);
	if (old_privileges != NULL)
		inherit_privileges(old_privileges);
}
