/*
 * ddl_session.c
 *	  The role, settings and time of the session that ran a statement; see the header.
 *
 * A record has only the settings that differ from the list below, so the list is part of the log format.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "access/parallel.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/guc_tables.h"
#include "utils/varlena.h"

#include "base/util/compat.h"
#include "base/util/compat_settings.h"
#include "schema/common/ddl_session.h"

/* Not in the list: an entry without it leaves the replica its own value. */
#define BUILD_MEMORY "maintenance_work_mem"

typedef struct KnownSetting
{
	const char *name;
	const char *value;
} KnownSetting;

static const KnownSetting known_settings[] = {
	{"search_path", "\"$user\", public"},
	{"default_table_access_method", "heap"},
	{"default_toast_compression", "pglz"},
	{"TimeZone", "UTC"},
	{"DateStyle", "ISO, MDY"},
	{"IntervalStyle", "postgres"},
	{"standard_conforming_strings", "on"},
	{"backslash_quote", "safe_encoding"},
	{"transform_null_equals", "off"},
	{"array_nulls", "on"},
	{"bytea_output", "hex"},
	{"extra_float_digits", "1"},
	{"default_text_search_config", "pg_catalog.simple"},
	{"xmlbinary", "base64"},
	{"xmloption", "content"},
	{"timezone_abbreviations", "Default"},
	{"lc_monetary", "C"},
	{"lc_numeric", "C"},
	{"lc_time", "C"},
	{"row_security", "on"},
	{"createrole_self_grant", ""}	/* from PostgreSQL 16 on */
};

static void
note_setting(DdlRecord *record, const char *name, const char *value)
{
	record->settings = lappend(record->settings, pstrdup(name));
	record->settings = lappend(record->settings, pstrdup(value));
}

/*
 * Applications keep values in the session, and read them with current_setting('app.tenant').  The
 * database's defaults go along too, because a replica's worker may have connected before they were set.
 */
static void
note_custom_settings(DdlRecord *record)
{
	int			count;
	struct config_generic **settings = all_settings(&count);

	for (int i = 0; i < count; i++)
		if (strchr(settings[i]->name, '.') != NULL &&
			(settings[i]->source >= PGC_S_CLIENT || settings[i]->source == PGC_S_DATABASE) &&
			strncmp(settings[i]->name, "quorum.", strlen("quorum.")) != 0)
		{
			const char *value = GetConfigOption(settings[i]->name, true, false);

			if (value != NULL)
				note_setting(record, settings[i]->name, value);
		}
}

List *
ddl_session_search_path(void)
{
	int			count = fetch_search_path_array(NULL, 0);
	Oid		   *schemas = palloc(count * sizeof(Oid));
	List	   *path = NIL;

	/* Unlike fetch_search_path(), this never creates the temporary schema. */
	count = Min(count, fetch_search_path_array(schemas, count));
	for (int i = 0; i < count; i++)
		path = lappend_oid(path, schemas[i]);
	pfree(schemas);
	return path;
}

/*
 * Leaves out the schemas that this node lacks, or that the role may not use.  Another node may have
 * local ones of those names, and the role may get the privilege before this transaction commits.
 */
static const char *
existing_search_path(const char *setting, const char *role)
{
	List	   *searched = ddl_session_search_path();
	List	   *names;
	ListCell   *cell;
	StringInfoData path;

	if (!SplitIdentifierString(pstrdup(setting), ',', &names))
		return setting;
	initStringInfo(&path);
	foreach(cell, names)
	{
		const char *name = strcmp(lfirst(cell), "$user") == 0 ? role : lfirst(cell);

		if (list_member_oid(searched, get_namespace_oid(name, true)))
			appendStringInfo(&path, "%s%s", path.len > 0 ? ", " : "", quote_identifier(name));
	}
	return path.data;
}

void
ddl_session_note(DdlRecord *record)
{
	record->role = GetUserNameFromId(GetUserId(), false);
	record->session_role = GetUserNameFromId(GetSessionUserId(), false);
	record->role_is_superuser = superuser();
	for (int i = 0; i < lengthof(known_settings); i++)
	{
		const char *value = GetConfigOption(known_settings[i].name, true, false);

		if (strcmp(known_settings[i].name, "search_path") == 0)
			value = existing_search_path(value, record->role);
		if (value != NULL && strcmp(value, known_settings[i].value) != 0)
			note_setting(record, known_settings[i].name, value);
	}
	note_custom_settings(record);
	note_setting(record, BUILD_MEMORY, GetConfigOption(BUILD_MEMORY, false, false));
	record->transaction_start = GetCurrentTransactionStartTimestamp();
	record->statement_start = GetCurrentStatementStartTimestamp();
}

/* The clauses SET ... FROM CURRENT of a statement. */
static List *
current_clauses(Node *node)
{
	List	   *parts = NIL;
	List	   *clauses = NIL;
	ListCell   *cell;

	if (node == NULL)
		return NIL;
	if (IsA(node, VariableSetStmt))
		return ((VariableSetStmt *) node)->kind == VAR_SET_CURRENT ? list_make1(node) : NIL;
	if (IsA(node, AlterRoleSetStmt))
		return current_clauses((Node *) ((AlterRoleSetStmt *) node)->setstmt);
	if (IsA(node, AlterDatabaseSetStmt))
		return current_clauses((Node *) ((AlterDatabaseSetStmt *) node)->setstmt);
	if (IsA(node, CreateFunctionStmt))
		parts = ((CreateFunctionStmt *) node)->options;
	else if (IsA(node, AlterFunctionStmt))
		parts = ((AlterFunctionStmt *) node)->actions;
	foreach(cell, parts)
		clauses = list_concat(clauses, current_clauses(lfirst_node(DefElem, cell)->arg));
	return clauses;
}

void
ddl_session_note_current(DdlStatement *statement)
{
	ListCell   *cell;

	foreach(cell, current_clauses(statement->node))
	{
		VariableSetStmt *clause = lfirst(cell);

		ddl_record_add_constant(&statement->record, CONSTANTS_SETTINGS, clause->name,
								ExtractSetVariableArgs(clause));
	}
}

void
ddl_session_adapt_current(DdlStatement *statement)
{
	ListCell   *cell;

	foreach(cell, current_clauses(statement->node))
	{
		VariableSetStmt *clause = lfirst(cell);
		A_Const    *value = makeNode(A_Const);

		/* A string would be quoted as one element of a list such as search_path.  A number is copied. */
		value->val.fval.type = T_Float;
		value->val.fval.fval = ddl_record_constant(&statement->record, CONSTANTS_SETTINGS, clause->name);
		value->location = -1;
		if (value->val.fval.fval == NULL)
			continue;			/* the entry is of an earlier log format */
		clause->kind = VAR_SET_VALUE;
		clause->args = list_make1(value);
	}
}

/* A value that this server rejects, such as a missing locale, leaves the setting unchanged. */
static void
assume(const char *name, const char *value, GucContext context)
{
	(void) set_config_option(name, value, context, PGC_S_SESSION, GUC_ACTION_SAVE, true, DEBUG1, false);
}

void
ddl_session_assume_memory(const DdlRecord *record)
{
	for (int i = 0; i < list_length(record->settings); i += 2)
		if (strcmp(list_nth(record->settings, i), BUILD_MEMORY) == 0)
			assume(BUILD_MEMORY, list_nth(record->settings, i + 1), PGC_USERSET);
}

void
ddl_session_name_user(const DdlRecord *record)
{
	List	   *names;
	ListCell   *cell;
	StringInfoData path;

	if (!SplitIdentifierString(pstrdup(GetConfigOption("search_path", false, false)), ',', &names))
		return;
	initStringInfo(&path);
	foreach(cell, names)
		appendStringInfo(&path, "%s%s", path.len > 0 ? ", " : "",
						 quote_identifier(strcmp(lfirst(cell), "$user") == 0 ?
										  record->role : lfirst(cell)));
	assume("search_path", path.data, PGC_USERSET);
}

/*
 * An extension that the origin has not loaded may reserve this name for superusers.  So the setting
 * is made with the privileges of the statement's role.
 */
static void
assume_custom(const char *name, const char *value, GucContext context, Oid role)
{
	Oid			saved_user;
	int			saved_context;

	GetUserIdAndSecContext(&saved_user, &saved_context);
	SetUserIdAndSecContext(role, saved_context | SECURITY_LOCAL_USERID_CHANGE);
	assume(name, value, context);
	SetUserIdAndSecContext(saved_user, saved_context);
}

static void
assume_setting(const DdlRecord *record, const char *name, const char *value, Oid role)
{
	GucContext	context = record->role_is_superuser ? PGC_SUSET : PGC_USERSET;

	/* Each assignment of this setting parses a file. */
	if (strcmp(name, "timezone_abbreviations") == 0 && strcmp(GetConfigOption(name, false, false), value) == 0)
		return;
	if (strchr(name, '.') == NULL)
		assume(name, value, context);
	else if (OidIsValid(role))
		assume_custom(name, value, context, role);
}

/* Makes 'today' and now() mean the same.  The server allows this in parallel workers only. */
static void
assume_times(const DdlRecord *record)
{
	int			own_number = ParallelWorkerNumber;

	ParallelWorkerNumber = 0;
	SetParallelStartTimestamps(record->transaction_start, record->statement_start);
	ParallelWorkerNumber = own_number;
}

/* The statement would run, and store other strings than the origin has. */
static void
refuse_nonstandard_strings(const DdlRecord *record)
{
	if (HAS_NONSTANDARD_STRINGS || record->statement == NULL || strchr(record->statement, '\\') == NULL)
		return;
	for (int i = 0; i < list_length(record->settings); i += 2)
		if (strcmp(list_nth(record->settings, i), "standard_conforming_strings") == 0)
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("PostgreSQL %s cannot run a statement with standard_conforming_strings off",
							PG_MAJORVERSION),
					 errdetail("The statement comes from an older version, and contains a backslash."),
					 errhint("Turn that setting on before the upgrade, and write such strings as E'...'.")));
}

void
ddl_session_assume(const DdlRecord *record, Oid role)
{
	refuse_nonstandard_strings(record);
	for (int i = 0; i < lengthof(known_settings); i++)
		assume_setting(record, known_settings[i].name, known_settings[i].value, role);

	/* The record has only the settings that differ from those defaults. */
	for (int i = 0; i < list_length(record->settings); i += 2)
		assume_setting(record, list_nth(record->settings, i), list_nth(record->settings, i + 1), role);

	/* The origin has checked them, perhaps against its temporary tables. */
	assume("check_function_bodies", "off", PGC_USERSET);
	assume_times(record);
}
