/*
 * table_functions.c
 *	  Lists, creates and compares the functions of a marked table; see the header.
 *
 * Locks: ACCESS SHARE on the catalogs.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "miscadmin.h"
#include "tcop/tcopprot.h"
#include "utils/acl.h"
#include "utils/guc.h"
#include "utils/snapmgr.h"

#include "base/util/fixed_settings.h"
#include "base/util/internal_query.h"
#include "base/util/pinned_catalog.h"
#include "base/util/relation_name.h"
#include "base/util/run_sql.h"
#include "tables/definitions/table_definition.h"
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

List *
table_functions_read(const List *values)
{
	List	   *functions = NIL;

	for (int i = 0; i + 3 < list_length(values); i += 4)
	{
		TableFunction *function = palloc(sizeof(TableFunction));

		*function = (TableFunction) {list_nth(values, i), list_nth(values, i + 1), list_nth(values, i + 2),
		list_nth(values, i + 3)};
		functions = lappend(functions, function);
	}
	return functions;
}

List *
table_functions_list(Oid relid)
{
	return table_functions_read(table_catalog_query("SELECT signature, hash, owner, source FROM (" TABLE_FUNCTIONS ") AS f"
													" ORDER BY oid", relid));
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

static void
create_function(const char *source, Oid owner)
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
	create->replace = false;

	/* As in a dump: the body may use a table or function that is created later. */
	(void) set_config_option("check_function_bodies", "off", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0, false);
	GetUserIdAndSecContext(&saved_user, &saved_context);
	SetUserIdAndSecContext(owner, saved_context | SECURITY_LOCAL_USERID_CHANGE | SECURITY_RESTRICTED_OPERATION);
	table_definition_run_statement((Node *) create);
	SetUserIdAndSecContext(saved_user, saved_context);
	AtEOXact_GUC(true, level);
}

void
table_functions_create_missing(const List *wanted)
{
	ListCell   *cell;

	foreach(cell, wanted)
	{
		const TableFunction *function = lfirst(cell);
		bool		is_ordinary = function->owner[0] != '\0';
		Oid			owner = is_ordinary ? get_role_oid(function->owner, true) : BOOTSTRAP_SUPERUSERID;

		/* An ordinary role's code must not come to belong to a superuser of the same name. */
		if (function->source[0] != '\0' && OidIsValid(owner) && superuser_arg(owner) != is_ordinary &&
			internal_query_value("SELECT to_regprocedure($1)", TEXT_PARAMETER(function->signature)) == NULL)
			create_function(function->source, owner);
	}
}

void
table_functions_require(Oid relid, const List *wanted)
{
	List	   *functions = wanted != NIL ? table_functions_list(relid) : NIL;
	ListCell   *cell;

	foreach(cell, functions)
	{
		const TableFunction *function = lfirst(cell);
		const TableFunction *there = table_functions_find(wanted, function->signature);

		if (there != NULL && strcmp(function->hash, there->hash) != 0)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("function %s, which table %s calls, is not the same on all nodes",
							function->signature, qualified_name_of(relid)),
					 errdetail("Its source or attributes differ, or the owner or privileges of a SECURITY DEFINER function."),
					 errhint("Run CREATE OR REPLACE FUNCTION on the node where it is wrong, with quorum.ddl set to "
							 "\"local\" if apply has stopped there.")));
	}
}
