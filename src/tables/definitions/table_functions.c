/*
 * table_functions.c
 *	  Lists, creates and compares the functions of a marked table; see the header.
 *
 * Locks: ACCESS SHARE on the catalogs.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_proc.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "storage/sinval.h"
#include "tcop/tcopprot.h"
#include "utils/acl.h"
#include "utils/catcache.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/catalog/suspended_tables.h"
#include "base/util/compat.h"
#include "base/util/fixed_settings.h"
#include "base/util/internal_query.h"
#include "base/util/pinned_catalog.h"
#include "base/util/relation_name.h"
#include "base/util/run_sql.h"
#include "tables/definitions/table_definition.h"
#include "tables/definitions/table_dependents.h"
#include "tables/definitions/table_functions.h"

List *
table_catalog_query(const char *sql, Oid relid)
{
	List	   *values = NIL;
	SqlResult	result;

	CommandCounterIncrement();
	PushActiveSnapshot(latest_or_pinned_snapshot());
	result = sql_execute(sql, (SqlOptions) {SQL_AS_SUPERUSER | SQL_READ_ONLY, .parameters = {OID_PARAMETER(relid)}});
	PopActiveSnapshot();
	for (uint64 i = 0; i < result.row_count * result.column_count; i++)
		values = lappend(values, result.cells[i]);
	return values;
}

static TableFunction *
read_function(const List *values, int first, Oid oid)
{
	TableFunction *function = palloc(sizeof(TableFunction));

	*function = (TableFunction) {list_nth(values, first), list_nth(values, first + 1), list_nth(values, first + 2),
	list_nth(values, first + 3), oid};
	return function;
}

List *
table_functions_read(const List *values)
{
	List	   *functions = NIL;

	for (int i = 0; i + 3 < list_length(values); i += 4)
		functions = lappend(functions, read_function(values, i, InvalidOid));
	return functions;
}

List *
table_functions_list(Oid relid)
{
	List	   *values = table_catalog_query("SELECT signature, hash, owner, source, oid FROM (" TABLE_FUNCTIONS ") AS f"
											 " ORDER BY oid", relid);
	List	   *functions = NIL;

	for (int i = 0; i < list_length(values); i += 5)
		functions = lappend(functions, read_function(values, i, atooid(list_nth(values, i + 4))));
	return functions;
}

/* A suspended table has the trigger of a copy. */
#define WITH_ALL_USED_OBJECTS \
	WITH_USED_OBJECTS("SELECT relation::oid FROM quorum.replicated_table AS t WHERE schema_name <> 'quorum'" \
					  " AND NOT EXISTS (SELECT FROM quorum.replicated_schema WHERE schema_name IN (t.schema_name, ''))" \
					  " UNION SELECT tgrelid FROM pg_trigger WHERE tgname = '" COPY_TRIGGER_NAME "'")

static const char uses_query[] =
	WITH_ALL_USED_OBJECTS " SELECT relid, id FROM used WHERE class = 'pg_proc'::regclass AND " IS_NOT_OF_EXTENSION("class", "id");

static const char called_names_query[] =
	WITH_ALL_USED_OBJECTS " SELECT DISTINCT relid, path[cardinality(path)]::name FROM used"
	" JOIN pg_proc AS caller ON (caller.tableoid, caller.oid) = (class, id), " CALLED_PATHS ", pg_namespace AS n"
	" WHERE n.oid = $1 AND " IS_NOT_OF_EXTENSION("class", "id") " AND " PATH_REACHES_SCHEMA;

static List *
search_uses(void)
{
	List	   *values = NIL;
	List	   *uses = NIL;

	if (replicated_or_suspended_tables_exist() && !database_is_replicated())
		values = table_catalog_query(uses_query, InvalidOid);
	for (int i = 0; i < list_length(values); i += 2)
	{
		Oid			relid = atooid(list_nth(values, i));
		Oid			function = atooid(list_nth(values, i + 1));

		if (relation_is_marked_or_suspended(relid) && !schema_is_replicated(get_func_namespace(function)))
			uses = lappend_oid(lappend_oid(uses, relid), function);
	}
	return uses;
}

/* A statement asks several times.  The answer holds until this transaction or another changes the catalogs. */
List *
table_functions_in_use(void)
{
	static List *uses = NIL;	/* in TopTransactionContext */
	static uint64 searched_at[4];
	uint64		now[lengthof(searched_at)];

	CommandCounterIncrement();
	AcceptInvalidationMessages();
	now[0] = LOCAL_XID(MyProc);
	now[1] = GetCurrentSubTransactionId();
	now[2] = GetCurrentCommandId(false);
	now[3] = SharedInvalidMessageCounter;
	if (memcmp(now, searched_at, sizeof(now)) != 0)
	{
		List	   *found = search_uses();
		MemoryContext old_context = MemoryContextSwitchTo(TopTransactionContext);

		if (searched_at[0] == now[0])
			list_free(uses);
		uses = list_copy(found);
		memcpy(searched_at, now, sizeof(now));
		MemoryContextSwitchTo(old_context);
	}
	return list_copy(uses);
}

List *
table_functions_called_names(Oid schema)
{
	List	   *values = table_catalog_query(called_names_query, schema);
	MemoryContext old_context = MemoryContextSwitchTo(TopTransactionContext);
	List	   *names = NIL;

	for (int i = 0; i < list_length(values); i += 2)
	{
		CalledName *called = palloc(sizeof(CalledName));

		*called = (CalledName) {atooid(list_nth(values, i)), schema, pstrdup(list_nth(values, i + 1))};
		names = lappend(names, called);
	}
	MemoryContextSwitchTo(old_context);
	return names;
}

bool
table_functions_may_use(Oid function)
{
	return function >= FirstNormalObjectId && !isAnyTempNamespace(get_func_namespace(function)) &&
		!OidIsValid(getExtensionOfObject(ProcedureRelationId, function));
}

List *
table_functions_callers(const List *uses, Oid function)
{
	List	   *relids = NIL;

	for (int i = 0; i < list_length(uses); i += 2)
		if (list_nth_oid(uses, i + 1) == function)
			relids = lappend_oid(relids, list_nth_oid(uses, i));
	return relids;
}

List *
functions_named(const char *name)
{
	CatCList   *found = SearchSysCacheList1(PROCNAMEARGSNSP, CStringGetDatum(name));
	List	   *functions = NIL;

	for (int i = 0; i < found->n_members; i++)
		functions = lappend_oid(functions, ((Form_pg_proc) GETSTRUCT(&found->members[i]->tuple))->oid);
	ReleaseSysCacheList(found);
	return functions;
}

const TableFunction *
table_functions_find(const List *functions, const char *signature)
{
	ListCell   *cell;

	foreach(cell, functions)
		if (strcmp(((TableFunction *) lfirst(cell))->signature, signature) == 0)
			return lfirst(cell);
	return NULL;
}

static bool
is_missing(const TableFunction *function)
{
	return internal_query_value("SELECT to_regprocedure($1)", TEXT_PARAMETER(function->signature)) == NULL;
}

static void
create_function(const char *source, Oid owner, bool replaces)
{
	int			level = NewGUCNestLevel();
	List	   *parsed;
	CreateFunctionStmt *create;
	Oid			saved_user;
	int			saved_context;

	fix_text_settings();
	parsed = pg_parse_query(source);
	create = list_length(parsed) == 1 ? (CreateFunctionStmt *) linitial_node(RawStmt, parsed)->stmt : NULL;
	if (create == NULL || !IsA(create, CreateFunctionStmt))
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("malformed definition of a function")));
	create->replace = replaces;

	/* As in a dump: the body may use a table or function that is created later. */
	(void) set_config_option("check_function_bodies", "off", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0, false);
	GetUserIdAndSecContext(&saved_user, &saved_context);
	SetUserIdAndSecContext(owner, saved_context | SECURITY_LOCAL_USERID_CHANGE | SECURITY_RESTRICTED_OPERATION);
	table_definition_run_statement((Node *) create);
	SetUserIdAndSecContext(saved_user, saved_context);
	AtEOXact_GUC(true, level);
}

List *
table_functions_create_missing(const List *wanted)
{
	List	   *created = NIL;
	ListCell   *cell;

	foreach(cell, wanted)
	{
		const TableFunction *function = lfirst(cell);
		bool		is_ordinary = function->owner[0] != '\0';
		Oid			owner = is_ordinary ? get_role_oid(function->owner, true) : BOOTSTRAP_SUPERUSERID;

		/* An ordinary role's code must not come to belong to a superuser of the same name. */
		if (function->source[0] != '\0' && OidIsValid(owner) && superuser_arg(owner) != is_ordinary && is_missing(function))
		{
			create_function(function->source, owner, false);
			created = lappend(created, lfirst(cell));
		}
	}
	return created;
}

static void
replace_function(void *argument)
{
	const TableFunction *function = argument;
	char	   *old = internal_query_value("SELECT pg_get_functiondef($1)", OID_PARAMETER(function->oid));
	char	   *owner = internal_query_value("SELECT proowner FROM pg_proc WHERE oid = $1", OID_PARAMETER(function->oid));

	create_function(function->source, atooid(owner), true);
	ereport(WARNING,
			(errmsg("local function %s gets the definition that the replicated table uses", function->signature),
			 errdetail("It was: %s", old)));
}

void
table_functions_update(Oid relid, const List *wanted)
{
	ListCell   *cell;

	foreach(cell, wanted != NIL ? table_functions_list(relid) : NIL)
	{
		TableFunction *here = lfirst(cell);
		const TableFunction *there = table_functions_find(wanted, here->signature);

		if (there == NULL || there->source[0] == '\0' || strcmp(there->owner, here->owner) != 0 ||
			strcmp(there->hash, here->hash) == 0)
			continue;
		here->source = there->source;
		(void) table_try(replace_function, here, true);	/* else table_functions_require() reports it */
	}
}

typedef struct Reprint
{
	Oid			oid;
	const char *source;
	char	   *text;
} Reprint;

/* Gives this node's function that source, and prints it.  The caller rolls that back. */
static void
print_again(void *argument)
{
	Reprint    *reprint = argument;
	char	   *owner = internal_query_value("SELECT proowner FROM pg_proc WHERE oid = $1", OID_PARAMETER(reprint->oid));

	create_function(reprint->source, atooid(owner), true);
	reprint->text = linitial(table_catalog_query("SELECT concat(pg_get_function_arguments($1), pg_get_function_sqlbody($1))",
												 reprint->oid));
}

/* The hash leaves out some parentheses and casts.  They are comparable once both texts have been parsed again. */
static bool
functions_differ(const TableFunction *there, const TableFunction *here)
{
	Reprint		theirs = {here->oid, there->source};
	Reprint		ours = {here->oid, here->source};

	if (strcmp(there->hash, here->hash) != 0)
		return true;
	return there->source[0] != '\0' && here->source[0] != '\0' && strcmp(there->source, here->source) != 0 &&
		strcmp(there->owner, here->owner) == 0 &&
		table_try(print_again, &ours, false) == NULL && table_try(print_again, &theirs, false) == NULL &&
		strcmp(theirs.text, ours.text) != 0;
}

static bool
has_namesake(const List *functions, const char *signature)
{
	ListCell   *cell;

	foreach(cell, functions)
		if (strncmp(((TableFunction *) lfirst(cell))->signature, signature, strcspn(signature, "(") + 1) == 0)
			return true;
	return false;
}

void
table_functions_require(Oid relid, const List *wanted)
{
	List	   *functions = wanted != NIL ? table_functions_list(relid) : NIL;
	ListCell   *cell;

	foreach(cell, wanted)
	{
		const TableFunction *function = lfirst(cell);
		const TableFunction *here = table_functions_find(functions, function->signature);

		/* The server does not look for what a quoted body calls until that runs. */
		if (here == NULL && is_missing(function))
			ereport(ERROR,
					(errcode(ERRCODE_UNDEFINED_FUNCTION),
					 errmsg("function %s, which table %s calls, does not exist",
							function->signature, qualified_name_of(relid)),
					 errdetail("The function cannot be copied from another node."),
					 errhint("Create it on every node first.")));
		if (here == NULL && has_namesake(functions, function->signature))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("table %s would call another function than %s on this node",
							qualified_name_of(relid), function->signature),
					 errdetail("This node has a function of that name whose parameters fit better."),
					 errhint("Rename or drop that function, or cast the arguments.")));
		if (here != NULL && functions_differ(function, here))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("function %s, which table %s calls, is not the same on all nodes",
							function->signature, qualified_name_of(relid)),
					 errdetail("Its source or attributes differ, or the owner or privileges of a SECURITY DEFINER function."),
					 errhint("Run CREATE OR REPLACE FUNCTION or GRANT on the node where it is wrong, with quorum.ddl "
							 "set to \"local\" if apply has stopped there.")));
	}
}
