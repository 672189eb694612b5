/*
 * database_properties.c
 *	  Dumps and resets the properties of the database and its roles; see the header.
 *
 * Locks: those of the statements.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "catalog/pg_db_role_setting.h"
#include "catalog/pg_default_acl.h"
#include "commands/dbcommands.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/varlena.h"

#include "base/catalog/instance.h"
#include "base/catalog/local_objects.h"
#include "base/catalog/replicated_schemas.h"
#include "base/node/config.h"
#include "base/util/internal_query.h"
#include "base/util/run_sql.h"
#include "schema/common/ddl_effects.h"
#include "schema/common/schema_tables.h"
#include "schema/roles/database_properties.h"
#include "schema/roles/ddl_roles.h"
#include "transaction/capture/checks/complete.h"

#define THIS_DATABASE "(SELECT * FROM pg_database WHERE datname = current_database())"
#define ROLE_NAME(role) \
	"CASE " role " WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(" role ")) END"
#define IS_OTHERS_LABEL "provider NOT IN ('" LOCAL_OBJECT_PROVIDER "', '" CLUSTER_LABEL_PROVIDER "')"
#define LOCAL_ROLES \
	"(SELECT objoid FROM pg_shseclabel WHERE classoid = 'pg_authid'::regclass" \
	" AND provider = '" LOCAL_OBJECT_PROVIDER "')"
#define LOCAL_SCHEMAS \
	"(SELECT objoid FROM pg_seclabel WHERE classoid = 'pg_namespace'::regclass" \
	" AND provider = '" LOCAL_OBJECT_PROVIDER "')"

bool
database_properties_are_altered_by(const AlterDatabaseStmt *statement)
{
	ListCell   *cell;

	foreach(cell, statement->options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, "connection_limit") == 0 ||
			strcmp(lfirst_node(DefElem, cell)->defname, "is_template") == 0 ||
			(strcmp(lfirst_node(DefElem, cell)->defname, "allow_connections") == 0 &&
			 tagged_database_by_oid(get_database_oid(statement->dbname, true)) != NULL))
			return true;
	return false;
}

bool
database_properties_replicate(const AlterDatabaseStmt *statement)
{
	if (!database_properties_are_altered_by(statement) || !database_is_replicated() ||
		!database_name_is_shared(get_database_oid(statement->dbname, true)))
		return false;
	if (!database_capture_is_complete() && quorum_ddl != DDL_LOCAL)
		report_left_behind("this ALTER DATABASE statement", NULL, "Run the statement on each node.");
	return database_capture_is_complete();
}

/* The query returns statements without their semicolons. */
static char *
script_of(const char *query)
{
	StringInfoData script;
	ListCell   *cell;

	initStringInfo(&script);
	foreach(cell, internal_query_texts(query, 0, NULL, NULL))
		appendStringInfo(&script, "%s;\n", (char *) lfirst(cell));
	return script.data;
}

/* ---- the donor ---- */

static const char owner_query[] =
	"SELECT format('ALTER DATABASE %I OWNER TO %I', datname, pg_get_userbyid(datdba))"
	" FROM " THIS_DATABASE " AS d";

/* An ACL lists a grantor's own privilege before those that the grantor has passed on. */
static const char privileges_query[] =
	"SELECT format('REVOKE ALL ON DATABASE %I FROM PUBLIC', current_database()) UNION ALL ("
	"SELECT format(CASE grantor WHEN datdba THEN '%2$s'"
	"  ELSE 'SET SESSION AUTHORIZATION %1$I; %2$s; RESET SESSION AUTHORIZATION' END,"
	" pg_get_userbyid(grantor),"
	" format('GRANT %s ON DATABASE %I TO %s%s', privilege, datname, " ROLE_NAME("grantee") ","
	"  CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END))"
	" FROM " THIS_DATABASE " AS d, aclexplode(coalesce(datacl, acldefault('d', datdba)))"
	"  WITH ORDINALITY AS a (grantor, grantee, privilege, is_grantable, place)"
	" WHERE grantee NOT IN " LOCAL_ROLES
	" ORDER BY place)";

/* Pairs of what to alter, and "name=value". */
static const char settings_query[] =
	"SELECT CASE WHEN setdatabase = 0 THEN 'ROLE ALL' WHEN setrole = 0 THEN format('DATABASE %I', datname)"
	"  ELSE format('ROLE %I IN DATABASE %I', pg_get_userbyid(setrole), datname) END, c"
	" FROM " THIS_DATABASE " AS d, pg_db_role_setting, unnest(setconfig) AS c"
	" WHERE (setdatabase = d.oid OR (setdatabase = 0 AND setrole = 0)) AND setrole NOT IN " LOCAL_ROLES;

/* FROM CURRENT stores a list as the user wrote it, so each element has to be quoted. */
static List *
setting_elements(const char *name, char *value)
{
	List	   *elements = NIL;

	if (strcmp(name, "search_path") == 0 || strcmp(name, "temp_tablespaces") == 0)
		(void) SplitIdentifierString(value, ',', &elements);
	else if (strcmp(name, "local_preload_libraries") == 0 || strcmp(name, "session_preload_libraries") == 0)
		(void) SplitGUCList(value, ',', &elements);
	else
		return list_make1(value);
	return elements != NIL ? elements : list_make1("");
}

/*
 * A value may have been set from a database with another encoding.  SQL's string functions would
 * reject or garble it, so it is taken apart here.
 */
static char *
settings_script(void)
{
	List	   *found = internal_query_texts(settings_query, 0, NULL, NULL);
	StringInfoData script;

	/* An extension's script may have set the search path. */
	initStringInfo(&script);
	appendStringInfo(&script, "ALTER DATABASE %s RESET search_path;\n",
					 quote_identifier(get_database_name(MyDatabaseId)));
	for (int i = 0; i < list_length(found); i += 2)
	{
		char	   *setting = list_nth(found, i + 1);
		char	   *name = pnstrdup(setting, strcspn(setting, "="));
		char	   *value = setting + Min(strlen(name) + 1, strlen(setting));
		List	   *elements = setting_elements(name, value);
		ListCell   *cell;

		appendStringInfo(&script, "ALTER %s SET %s TO", (char *) list_nth(found, i), quote_identifier(name));
		foreach(cell, elements)
			appendStringInfo(&script, "%s %s", foreach_current_index(cell) > 0 ? "," : "",
							 quote_literal_cstr(lfirst(cell)));
		appendStringInfoString(&script, ";\n");
	}
	return script.data;
}

static const char others_query[] =
	"WITH d AS " THIS_DATABASE
	" SELECT format('ALTER DATABASE %I CONNECTION LIMIT %s IS_TEMPLATE %s', datname, datconnlimit,"
	"  datistemplate::text) FROM d"
	" UNION ALL SELECT format('COMMENT ON DATABASE %I IS %L', datname,"
	"  shobj_description(oid, 'pg_database')) FROM d"
	" UNION ALL SELECT format('SECURITY LABEL FOR %I ON DATABASE %I IS %L', provider, datname, label)"
	"  FROM d JOIN pg_shseclabel ON classoid = 'pg_database'::regclass AND objoid = d.oid"
	"  WHERE " IS_OTHERS_LABEL;

char *
database_properties_script(void)
{
	bool		is_complete = !database_is_replicated() || database_capture_is_complete();

	return psprintf("%s%s%s%s", script_of(owner_query), script_of(privileges_query),
					settings_script(), is_complete ? script_of(others_query) : "");
}

char *
database_properties_limit(void)
{
	return script_of("SELECT format('ALTER DATABASE %I CONNECTION LIMIT %s', datname, datconnlimit)"
					 " FROM " THIS_DATABASE " AS d WHERE datconnlimit >= 0");
}

/* ---- the receiver ---- */

/*
 * PostgreSQL checks these two settings against the session that runs the statement, and not against
 * the one that will use them.  So a value that the donor has stored may be refused here.
 */
static bool
is_checked_against_session(const VariableSetStmt *setting)
{
	return setting->kind == VAR_SET_VALUE &&
		(strcmp(setting->name, "client_encoding") == 0 || strcmp(setting->name, "transaction_isolation") == 0);
}

static void
store_unchecked(Oid database, Oid role, VariableSetStmt *setting)
{
	Oid			types[] = {OIDOID, OIDOID, TEXTOID, TEXTOID};
	VariableSetStmt current = {.type = T_VariableSetStmt, .kind = VAR_SET_CURRENT, .name = setting->name};
	Datum		values[] = {
		ObjectIdGetDatum(database), ObjectIdGetDatum(role),
		CStringGetTextDatum(psprintf("%s=%s", setting->name, ExtractSetVariableArgs(&current))),
		CStringGetTextDatum(psprintf("%s=%s", setting->name, ExtractSetVariableArgs(setting)))
	};

	/* Let the server create the entry with the session's value, which it accepts, and replace that. */
	AlterSetting(database, role, &current);
	CommandCounterIncrement();
	(void) sql_execute("UPDATE pg_db_role_setting SET setconfig = array_replace(setconfig, $3, $4)"
					   " WHERE setdatabase = $1 AND setrole = $2",
					   (SqlOptions) {.flags = SQL_AS_SUPERUSER | SQL_LATEST_SNAPSHOT,
					   .parameters = {lengthof(values), types, values}});
	CommandCounterIncrement();
}

bool
database_properties_store_setting(Node *statement)
{
	AlterDatabaseSetStmt *of_database = (AlterDatabaseSetStmt *) statement;
	AlterRoleSetStmt *of_role = (AlterRoleSetStmt *) statement;

	if (IsA(statement, AlterDatabaseSetStmt) && is_checked_against_session(of_database->setstmt))
		store_unchecked(get_database_oid(of_database->dbname, false), InvalidOid, of_database->setstmt);
	else if (IsA(statement, AlterRoleSetStmt) && is_checked_against_session(of_role->setstmt))
		store_unchecked(of_role->database != NULL ? get_database_oid(of_role->database, false) : InvalidOid,
						of_role->role != NULL ? get_rolespec_oid(of_role->role, false) : InvalidOid,
						of_role->setstmt);
	else
		return false;
	return true;
}

/* The beginning of a statement in which "own" lists these roles, and "d" is this database. */
static char *
with_own(const List *roles)
{
	StringInfoData oids;
	ListCell   *cell;

	initStringInfo(&oids);
	foreach(cell, roles)
		appendStringInfo(&oids, "%s%u", oids.len > 0 ? "," : "", lfirst_oid(cell));
	return psprintf("WITH own AS (SELECT unnest('{%s}'::oid[])), d AS " THIS_DATABASE, oids.data);
}

static void
run_query(const char *with, const char *query)
{
	internal_query_run(psprintf("%s %s", with, query));
	CommandCounterIncrement();
}

static void
run_result(const char *with, const char *query)
{
	internal_query_run(script_of(psprintf("%s %s", with, query)));
	CommandCounterIncrement();
}

/*
 * Turns each ACL of "objects" into the initial one.  A superuser revokes in the name of the owner, and
 * CASCADE reaches what others have granted.  The initial ACL of a built-in object may name a former
 * owner, so the privileges of its owner are left as they are.
 */
static const char restore_acls_query[] =
	"SELECT format(action, privilege_type, columns, name, " ROLE_NAME("grantee") ")"
	" FROM objects, LATERAL ("
	" (SELECT 'REVOKE %s %s ON %s FROM %s CASCADE' AS action, grantee, privilege_type FROM aclexplode(acl) AS a"
	"  WHERE NOT EXISTS (SELECT FROM aclexplode(initial) AS i"
	"   WHERE (i.grantee, i.privilege_type, i.is_grantable) = (a.grantee, a.privilege_type, a.is_grantable)))"
	" UNION (SELECT 'GRANT %s %s ON %s TO %s', grantee, privilege_type FROM aclexplode(initial) AS i"
	"  WHERE (grantee <> grantor OR owner IS NULL) AND NOT EXISTS (SELECT FROM aclexplode(acl) AS a"
	"   WHERE (i.grantee, i.privilege_type, i.is_grantable) = (a.grantee, a.privilege_type, a.is_grantable)))"
	" ) AS changes"
	" WHERE grantee NOT IN (TABLE own) AND grantee IS DISTINCT FROM owner"
	" AND (grantee = 0 OR grantee IN (SELECT oid FROM pg_authid)) ORDER BY action DESC";

static void
restore_acls(const char *with, const char *objects)
{
	run_result(psprintf("%s, objects (name, columns, owner, acl, initial) AS (%s)", with, objects),
			   restore_acls_query);
}

static const char database_acl_query[] =
	"SELECT format('DATABASE %I', datname), '', NULL::oid, coalesce(datacl, acldefault('d', datdba)),"
	"  NULL::aclitem[] FROM d";

static const char parameter_acls_query[] =
	"SELECT format('PARAMETER %I', parname), '', " CppAsString2(BOOTSTRAP_SUPERUSERID) "::oid, paracl,"
	"  NULL::aclitem[] FROM pg_parameter_acl";

/* Before version 16 a membership does not belong to its grantor, who may have been dropped. */
#define REVOKE_MEMBERSHIPS \
	"SELECT format('REVOKE %I FROM %I %s CASCADE', g.rolname, m.rolname," \
	"  CASE WHEN current_setting('server_version_num')::int >= 160000" \
	"  THEN format('GRANTED BY %I', pg_get_userbyid(grantor)) END)" \
	" FROM pg_auth_members JOIN pg_authid AS g ON g.oid = roleid JOIN pg_authid AS m ON m.oid = member"

static const char memberships_query[] =
	REVOKE_MEMBERSHIPS
	" WHERE roleid NOT IN (TABLE own) AND member NOT IN (TABLE own) AND m.rolname !~ '^pg_'"
	" AND NOT (g.rolname = 'quorum_peer' AND m.rolname IN (TABLE peer))";

void
database_properties_revoke_memberships(Oid role)
{
	run_result(REVOKE_MEMBERSHIPS, psprintf("WHERE %u IN (roleid, member)", role));
}

/* No statement removes VALID UNTIL.  For the two passwords, see ddl_keep_own_password(). */
static const char attributes_query[] =
	"UPDATE pg_authid SET rolconnlimit = -1, rolvaliduntil = NULL, rolpassword = CASE"
	"  WHEN oid = " CppAsString2(BOOTSTRAP_SUPERUSERID) " OR rolname IN (TABLE peer) THEN rolpassword END"
	" WHERE oid NOT IN (TABLE own)"
	" AND (rolconnlimit <> -1 OR rolvaliduntil IS NOT NULL OR rolpassword IS NOT NULL)";

#define IS_CLUSTERS_ROLE "classoid = 'pg_authid'::regclass AND objoid NOT IN (TABLE own)"
#define IS_THIS_DATABASE "classoid = 'pg_database'::regclass AND objoid = (SELECT oid FROM d)"

static void
reset_roles(const List *own_roles)
{
	const char *login = ddl_login_of_peers();
	char	   *with = psprintf("%s, peer AS (SELECT %s::name)", with_own(own_roles),
								quote_literal_cstr(login != NULL ? login : ""));

	run_query(with, attributes_query);
	run_query(with, "DELETE FROM pg_db_role_setting WHERE setrole NOT IN (TABLE own) AND setdatabase = 0");
	run_query(with, "DELETE FROM pg_shdescription WHERE " IS_CLUSTERS_ROLE);
	run_query(with, "DELETE FROM pg_shseclabel WHERE " IS_OTHERS_LABEL " AND " IS_CLUSTERS_ROLE);
	run_result(with, memberships_query);
	restore_acls(with, parameter_acls_query);
}

void
database_properties_reset(const List *own_roles)
{
	char	   *with = with_own(own_roles);

	if (own_database_tag() == 0)
		reset_roles(own_roles);
	run_query(with, "DELETE FROM pg_db_role_setting"
			  " WHERE setrole NOT IN (TABLE own) AND setdatabase = (SELECT oid FROM d)");
	run_query(with, "DELETE FROM pg_shdescription WHERE " IS_THIS_DATABASE);
	run_query(with, "DELETE FROM pg_shseclabel WHERE " IS_OTHERS_LABEL " AND " IS_THIS_DATABASE);
	restore_acls(with, database_acl_query);
}

#define IS_USERS_SCHEMA \
	"nspname !~ '^pg_' AND nspname NOT IN ('quorum', 'information_schema') AND n.oid NOT IN " LOCAL_SCHEMAS

/* pg_dump prints how schema public differs from the one that initdb creates. */
static const char schemas_query[] =
	"SELECT format('COMMENT ON SCHEMA %I IS %L', nspname,"
	"  CASE nspname WHEN 'public' THEN 'standard public schema' END)"
	" FROM pg_namespace AS n WHERE " IS_USERS_SCHEMA " AND NOT EXISTS (SELECT FROM pg_depend"
	"  WHERE classid = n.tableoid AND objid = n.oid AND deptype = 'e')"
	" UNION ALL SELECT 'ALTER SCHEMA public OWNER TO pg_database_owner'"
	" FROM pg_namespace AS n WHERE nspname = 'public' AND " IS_USERS_SCHEMA;

static const char schema_acls_query[] =
	"SELECT format('SCHEMA %I', nspname), '', NULL::oid, coalesce(nspacl, acldefault('n', nspowner)),"
	"  CASE nspname WHEN 'public' THEN acldefault('n', nspowner) || makeaclitem(0, nspowner, 'USAGE', false)"
	"  ELSE coalesce(initprivs, acldefault('n', nspowner)) END"
	" FROM pg_namespace AS n LEFT JOIN pg_init_privs ON classoid = n.tableoid AND objoid = n.oid"
	" WHERE nspname IN ('pg_catalog', 'quorum') OR (" IS_USERS_SCHEMA ")";

static const char builtin_acls_query[] =
	"SELECT kind || ' ' || (pg_identify_object(class, object, 0)).identity, columns, owner, acl,"
	"  coalesce(initprivs, acldefault(letter::\"char\", owner))"
	" FROM (SELECT 'ROUTINE', 'f', tableoid, oid, 0, '', pronamespace, proowner, proacl FROM pg_proc"
	"  UNION ALL SELECT 'TABLE', CASE relkind WHEN 'S' THEN 's' ELSE 'r' END, tableoid, oid, 0, '',"
	"   relnamespace, relowner, relacl FROM pg_class"
	"  UNION ALL SELECT 'TABLE', 'c', c.tableoid, c.oid, attnum, format('(%I)', attname),"
	"   relnamespace, relowner, attacl FROM pg_attribute JOIN pg_class AS c ON c.oid = attrelid"
	"   WHERE NOT attisdropped"
	"  UNION ALL SELECT 'TYPE', 'T', tableoid, oid, 0, '', typnamespace, typowner, typacl FROM pg_type"
	"  UNION ALL SELECT 'LANGUAGE', 'l', tableoid, oid, 0, '', 'pg_catalog'::regnamespace, lanowner, lanacl"
	"   FROM pg_language WHERE lanpltrusted AND oid < 16384"
	" ) AS o (kind, letter, class, object, part, columns, schema, owner, acl)"
	" LEFT JOIN pg_init_privs ON (classoid, objoid, objsubid) = (class, object, part)"
	" WHERE acl IS NOT NULL AND schema IN ('pg_catalog'::regnamespace, 'quorum'::regnamespace)";

static const char default_acls_query[] =
	"SELECT oid FROM pg_default_acl"
	" WHERE defaclrole NOT IN (TABLE own) AND defaclnamespace NOT IN " LOCAL_SCHEMAS;

void
database_properties_reset_definitions(const List *own_roles)
{
	char	   *with = with_own(own_roles);
	ListCell   *cell;

	foreach(cell, internal_query_texts(psprintf("%s %s", with, default_acls_query), 0, NULL, NULL))
	{
		ObjectAddress object = {DefaultAclRelationId, atooid(lfirst(cell)), 0};

		performDeletion(&object, DROP_RESTRICT, PERFORM_DELETION_INTERNAL);
	}
	CommandCounterIncrement();
	run_result(with, schemas_query);
	run_query(with, "DELETE FROM pg_seclabel WHERE classoid = 'pg_namespace'::regclass"
			  " AND " IS_OTHERS_LABEL " AND objoid NOT IN " LOCAL_SCHEMAS);
	restore_acls(with, schema_acls_query);
	restore_acls(with, builtin_acls_query);
}

static void
grant_connect(void *unused)
{
	internal_query_run(psprintf("GRANT CONNECT ON DATABASE %s TO quorum_peer, quorum_admin",
								quote_identifier(get_database_name(MyDatabaseId))));
}

void
database_properties_let_members_connect(void)
{
	schema_do_own_work(grant_connect, NULL);
}
