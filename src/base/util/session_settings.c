/*
 * session_settings.c
 *	  See session_settings.h.
 *
 * Locks: ACCESS SHARE on pg_db_role_setting.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/pg_db_role_setting.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/timestamp.h"

#include "base/util/catalog_scan.h"
#include "base/util/compat.h"
#include "base/util/compat_settings.h"
#include "base/util/run_sql.h"
#include "base/util/session_settings.h"

typedef struct ServerSetting
{
	const char *name;
	char	   *value;
	bool		follows_files;	/* it does not come from the command line */
} ServerSetting;

/* One element of pg_db_role_setting. */
typedef struct StoredSetting
{
	Oid			database;
	Oid			role;
	char	   *name;
	char	   *value;
} StoredSetting;

static List *server_settings = NIL; /* in TopMemoryContext */
static TimestampTz reload_time = 0; /* of the configuration that they are from */

static List *stored_settings = NIL; /* in TopTransactionContext of that transaction */
static LocalTransactionId stored_in = InvalidLocalTransactionId;

/* ---- the server's ---- */

static ServerSetting *
find_server_setting(const char *name)
{
	ListCell   *cell;

	foreach(cell, server_settings)
		if (pg_strcasecmp(((ServerSetting *) lfirst(cell))->name, name) == 0)
			return lfirst(cell);
	return NULL;
}

void
session_settings_remember(const char *name)
{
	MemoryContext old_context;
	ServerSetting *setting;
	struct config_generic **all;
	int			count;

	if (find_server_setting(name) != NULL)
		return;
	all = all_settings(&count);
	old_context = MemoryContextSwitchTo(TopMemoryContext);
	setting = palloc0(sizeof(ServerSetting));
	setting->name = name;
	setting->value = pstrdup(GetConfigOption(name, false, false));
	for (int i = 0; i < count; i++)
		if (pg_strcasecmp(all[i]->name, name) == 0)
			setting->follows_files = all[i]->source <= PGC_S_FILE;
	server_settings = lappend(server_settings, setting);
	MemoryContextSwitchTo(old_context);
	reload_time = PgReloadTime;
}

/* A reload does not reach a setting that the worker has overridden, so read the files. */
static void
follow_reload(void)
{
	SqlResult	values;

	if (reload_time == PgReloadTime)
		return;
	values = sql_execute("SELECT s.name, coalesce(f.setting, s.boot_val) FROM pg_settings AS s"
						 " LEFT JOIN pg_file_settings AS f ON lower(f.name) = lower(s.name) AND f.applied"
						 " WHERE s.source IN ('override', 'session') AND s.boot_val IS NOT NULL ORDER BY f.seqno",
						 (SqlOptions) {.flags = SQL_AS_SUPERUSER});
	for (uint64 row = 0; row < values.row_count; row++)
	{
		ServerSetting *setting = find_server_setting(sql_text(&values, row, 0));
		char	   *value;

		if (setting == NULL || !setting->follows_files)
			continue;
		value = MemoryContextStrdup(TopMemoryContext, sql_text(&values, row, 1));
		pfree(setting->value);
		setting->value = value;
	}
	sql_result_free(&values);
	reload_time = PgReloadTime;
}

/* ---- those of databases and roles ---- */

/* The settings of applications and other extensions have a dot in their names. */
static bool
is_for_triggers(const char *name)
{
	return find_server_setting(name) != NULL ||
		(strchr(name, '.') != NULL && pg_strncasecmp(name, "quorum.", strlen("quorum.")) != 0);
}

static void
read_row(HeapTuple tuple, TupleDesc descriptor)
{
	Form_pg_db_role_setting form = (Form_pg_db_role_setting) GETSTRUCT(tuple);
	bool		is_null;
	Datum		array = column_of_row(tuple, Anum_pg_db_role_setting_setconfig, descriptor, &is_null);
	Datum	   *texts;
	int			count;

	if (is_null || (OidIsValid(form->setdatabase) && form->setdatabase != MyDatabaseId))
		return;
	deconstruct_array(DatumGetArrayTypeP(array), TEXTOID, -1, false, TYPALIGN_INT, &texts, NULL, &count);
	for (int i = 0; i < count; i++)
	{
		char	   *name = TextDatumGetCString(texts[i]);
		char	   *equals = strchr(name, '=');
		StoredSetting *setting;

		if (equals == NULL)
			continue;
		*equals = '\0';
		if (!is_for_triggers(name))
			continue;
		setting = palloc(sizeof(StoredSetting));
		*setting = (StoredSetting) {form->setdatabase, form->setrole, name, equals + 1};
		stored_settings = lappend(stored_settings, setting);
	}
}

static void
read_stored_settings(void)
{
	MemoryContext old_context;
	Relation	catalog;
	ListCell   *cell;

	if (stored_in == LOCAL_XID(MyProc))
		return;
	old_context = MemoryContextSwitchTo(TopTransactionContext);
	stored_settings = NIL;
	catalog = table_open(DbRoleSettingRelationId, AccessShareLock);
	foreach(cell, catalog_scan(DbRoleSettingRelationId, InvalidOid, NULL, 0, NULL))
		read_row(lfirst(cell), RelationGetDescr(catalog));
	table_close(catalog, AccessShareLock);
	MemoryContextSwitchTo(old_context);
	stored_in = LOCAL_XID(MyProc);
}

/* ---- assuming them ---- */

/* A value that is no longer valid is ignored, as it is at a login. */
static void
assume(const char *name, const char *value)
{
	(void) set_config_option(name, value, PGC_SUSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, DEBUG1, false);
}

static void
assume_stored(Oid database, Oid role)
{
	ListCell   *cell;

	Assert(stored_in == LOCAL_XID(MyProc));
	foreach(cell, stored_settings)
	{
		const StoredSetting *setting = lfirst(cell);

		if (setting->database == database && setting->role == role)
			assume(setting->name, setting->value);
	}
}

void
session_settings_assume_role(Oid role)
{
	assume_stored(InvalidOid, role);
	assume_stored(MyDatabaseId, role);
}

void
session_settings_assume_database(void)
{
	ListCell   *cell;

	follow_reload();
	read_stored_settings();
	foreach(cell, server_settings)
		assume(((ServerSetting *) lfirst(cell))->name, ((ServerSetting *) lfirst(cell))->value);
	session_settings_assume_role(InvalidOid);
	assume("row_security", "on");
	assume("session_replication_role", "origin");
}
