/*
 * schema_dump.c
 *	  Dumps the definitions of a schema or the database with pg_dump; see the header.
 *
 * The server itself cannot print definitions in dependency order. pg_dump connects through the
 * server's socket as the bootstrap superuser. That needs "peer" or "trust" in pg_hba.conf, or an
 * entry in the password file.
 *
 * If the caller's catalogs are pinned (base/util/pinned_catalog.h), pg_dump uses the same snapshot,
 * and DDL may run meanwhile.
 *
 * Locks: pg_dump takes ACCESS SHARE on the tables, unless the catalogs are pinned.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/pg_auth_members.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_db_role_setting.h"
#include "catalog/pg_parameter_acl.h"
#include "catalog/pg_shdescription.h"
#include "catalog/pg_shseclabel.h"
#include "catalog/pg_type.h"
#include "commands/dbcommands.h"
#include "lib/stringinfo.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "postmaster/postmaster.h"
#include "storage/fd.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "base/catalog/instance.h"
#include "base/catalog/local_objects.h"
#include "base/util/fixed_settings.h"
#include "base/util/internal_query.h"
#include "base/util/pinned_catalog.h"
#include "schema/common/extension_guard.h"
#include "schema/common/local_extensions.h"
#include "schema/common/schema_script.h"
#include "schema/common/security_labels.h"
#include "schema/dump/schema_dump.h"
#include "schema/dump/script_details.h"
#include "schema/indexes/concurrent_replay.h"
#include "schema/roles/database_properties.h"
#include "schema/roles/local_roles.h"
#include "schema/types/type_oids.h"

#define LOCK_WAIT_TIMEOUT "10s"
#define DATABASE_SCRIPT_MARK "-- definitions\n"	/* follows the objects without a schema */
#define ENCODING_LINE "\nSET client_encoding = '%s';\n"
#define RESTRICT "\\restrict "
#define UNRESTRICT "\\unrestrict "

/* ---- the command ---- */

/* Appends an argument, quoted for the shell. */
static void
append_argument(StringInfo command, const char *argument)
{
	appendStringInfoString(command, " '");
	for (const char *c = argument; *c != '\0'; c++)
		appendStringInfoString(command, *c == '\'' ? "'\\''" : (char[]) {*c, '\0'});
	appendStringInfoChar(command, '\'');
}

/* Appends a parameter, quoted for a libpq connection string. */
static void
append_parameter(StringInfo conninfo, const char *name, const char *value)
{
	appendStringInfo(conninfo, "%s='", name);
	for (const char *c = value; *c != '\0'; c++)
	{
		if (*c == '\'' || *c == '\\')
			appendStringInfoChar(conninfo, '\\');
		appendStringInfoChar(conninfo, *c);
	}
	appendStringInfoString(conninfo, "' ");
}

/* The first socket directory, or localhost if the server has none. */
static char *
own_host(void)
{
	char	   *host = pnstrdup(Unix_socket_directories, strcspn(Unix_socket_directories, ","));

	return host[0] != '\0' ? host : pstrdup("localhost");
}

/*
 * The session reads this node's definitions without waiting for the log. If the apply worker is the
 * caller, such a wait would never end.
 */
static char *
own_conninfo(const char *more_options)
{
	StringInfoData conninfo;

	initStringInfo(&conninfo);
	append_parameter(&conninfo, "host", own_host());
	append_parameter(&conninfo, "port", psprintf("%d", PostPortNumber));
	append_parameter(&conninfo, "user", GetUserNameFromId(BOOTSTRAP_SUPERUSERID, false));
	append_parameter(&conninfo, "dbname", get_database_name(MyDatabaseId));
	append_parameter(&conninfo, "client_encoding", "SQL_ASCII");	/* see with_own_encoding() */
	append_parameter(&conninfo, "application_name", DUMP_APPLICATION_NAME);
	append_parameter(&conninfo, "options", psprintf("%s%s", fixed_settings_of_dump(), more_options));
	return conninfo.data;
}

static void
append_program(StringInfo command, const char *program, const char *more_options)
{
	initStringInfo(command);
	append_argument(command,
					psprintf("%.*s/%s", (int) (strrchr(my_exec_path, '/') - my_exec_path),
							 my_exec_path, program));
	append_argument(command, psprintf("--dbname=%s", own_conninfo(more_options)));
	appendStringInfo(command, " --no-password --lock-wait-timeout=" LOCK_WAIT_TIMEOUT);
}

static bool
are_valid_in(const List *names, int encoding)
{
	ListCell   *cell;

	foreach(cell, names)
		if (!pg_verify_mbstr(encoding, lfirst(cell), (int) strlen(lfirst(cell)), true))
			return false;
	return true;
}

/*
 * pg_dumpall puts the names of roles into its queries, so it needs a database in whose encoding all
 * of them are valid.  That is this one, unless roles were created in a database with another encoding.
 */
static const char *
database_for_roles(void)
{
	List	   *roles = internal_query_texts("SELECT rolname FROM pg_authid", 0, NULL, NULL);
	List	   *databases = internal_query_texts(
		"SELECT datname, encoding FROM pg_database WHERE oid = $1 OR datallowconn AND datconnlimit <> -2"
		" ORDER BY oid <> $1, datistemplate, oid", OID_PARAMETER(MyDatabaseId));

	for (int i = 0; i < list_length(databases); i += 2)
		if (are_valid_in(roles, pg_strtoint32(list_nth(databases, i + 1))))
			return list_nth(databases, i);
	ereport(ERROR,
			(errcode(ERRCODE_CHARACTER_NOT_IN_REPERTOIRE),
			 errmsg("could not dump the roles"),
			 errdetail("No database has an encoding in which the names of all roles are valid."),
			 errhint("Rename the roles, or create a database with encoding SQL_ASCII.")));
}

/* The output includes the password verifiers. */
static char *
make_command_for_roles(void)
{
	StringInfoData command;
	StringInfoData database;

	/* pg_dumpall ignores the name in --dbname, and may read this one as a connection string. */
	initStringInfo(&database);
	appendStringInfoString(&database, "--database=");
	append_parameter(&database, "dbname", database_for_roles());
	append_program(&command, "pg_dumpall", "");
	append_argument(&command, database.data);
	appendStringInfoString(&command, " --roles-only");
	return command.data;
}

/* pg_dump treats a name as a pattern unless it is in double quotes. */
static void
append_pattern(StringInfo pattern, const char *name)
{
	appendStringInfoChar(pattern, '"');
	for (const char *c = name; *c != '\0'; c++)
		appendStringInfoString(pattern, *c == '"' ? "\"\"" : (char[]) {*c, '\0'});
	appendStringInfoChar(pattern, '"');
}

/* Excludes local relations and schemas. pg_dump cannot exclude indexes; see local_indexes_query. */
static void
append_exclusions(StringInfo command)
{
	/* pg_dump cannot exclude a type, so that of a running pg_repack is left out with its schema. */
	List	   *found = internal_query_texts(
		"SELECT n.nspname,"
		" CASE WHEN c.relkind <> 'c' OR n.nspname <> 'repack' THEN c.relname END"
		" FROM pg_seclabel AS l"
		" JOIN pg_class AS c ON c.oid = l.objoid"
		" JOIN pg_namespace AS n ON n.oid = c.relnamespace"
		" WHERE l.classoid = 'pg_class'::regclass"
		" AND l.provider = '" LOCAL_OBJECT_PROVIDER "' AND c.relkind NOT IN ('i', 'I')"
		" UNION ALL SELECT n.nspname, NULL FROM pg_seclabel AS l"
		" JOIN pg_namespace AS n ON n.oid = l.objoid"
		" WHERE l.classoid = 'pg_namespace'::regclass"
		" AND l.provider = '" LOCAL_OBJECT_PROVIDER "'",
		0, NULL, NULL);

	Assert(list_length(found) % 2 == 0);

	/* The list has pairs of schema and relation. A NULL relation stands for the whole schema. */
	for (int i = 0; i < list_length(found); i += 2)
	{
		StringInfoData argument;

		initStringInfo(&argument);
		appendStringInfo(&argument, "--exclude-%s=", list_nth(found, i + 1) != NULL ? "table" : "schema");
		append_pattern(&argument, list_nth(found, i));
		if (list_nth(found, i + 1) != NULL)
		{
			appendStringInfoChar(&argument, '.');
			append_pattern(&argument, list_nth(found, i + 1));
		}
		append_argument(command, argument.data);
	}
}

static char *
make_command(const char *schema_name)
{
	StringInfoData command;
	StringInfoData pattern;

	initStringInfo(&pattern);
	appendStringInfoString(&pattern, "--schema=");
	append_pattern(&pattern, schema_name);

	append_program(&command, "pg_dump", schema_name[0] == '\0' ? DUMP_MEMBERS_OPTION : "");
	appendStringInfoString(&command, " --schema-only --no-subscriptions --no-tablespaces");
	if (catalog_is_pinned())
		append_argument(&command, psprintf("--snapshot=%s", ExportSnapshot(pinned_snapshot)));
	if (schema_name[0] != '\0')
	{
		appendStringInfoString(&command, " --no-publications");
		append_argument(&command, pattern.data);
	}
	else
		appendStringInfoString(&command, " --exclude-schema=quorum");	/* CREATE EXTENSION creates it */
	append_exclusions(&command);
	return command.data;
}

/* ---- its output ---- */

/*
 * Blanks out the \restrict and \unrestrict lines that newer minor releases of pg_dump put around
 * the script. They are psql commands, which the SQL parser would reject.
 */
static char *
without_commands_of_psql(char *script)
{
	char	   *begin = script;
	char	   *end = NULL;

	/* Only comments come before it.  Further down, such a line is part of a user's string. */
	while (*begin == '\n' || strncmp(begin, "--", 2) == 0)
		begin += *begin == '\n' ? 1 : strcspn(begin, "\n");
	if (strncmp(begin, RESTRICT, strlen(RESTRICT)) != 0)
		return script;
	memset(begin, ' ', strcspn(begin, "\n"));

	/* For the same reason, only the last \unrestrict line is pg_dump's own. */
	for (char *found = strstr(begin, "\n" UNRESTRICT); found != NULL; found = strstr(found + 1, "\n" UNRESTRICT))
		end = found + 1;
	if (end != NULL)
		memset(end, ' ', strcspn(end, "\n"));
	return script;
}

/*
 * The programs work in SQL_ASCII, which passes all bytes on.  In the database's encoding they would
 * garble the name of a role that was created in a database with another one.  The script must name the
 * database's encoding all the same, as those of earlier releases do.
 */
static char *
with_own_encoding(char *script)
{
	const char *line = psprintf(ENCODING_LINE, "SQL_ASCII");
	const char *found = strstr(script, line);

	if (found == NULL)
		return script;
	return psprintf("%.*s" ENCODING_LINE "%s", (int) (found - script), script,
					GetDatabaseEncodingName(), found + strlen(line));
}

static char *
run_command(const char *command)
{
	FILE	   *pipe;
	StringInfoData script;
	char		part[8192];
	size_t		length;
	int			status;

	if (catalog_is_pinned())
		pinned_catalog_release_locks(); /* do not hold them while pg_dump runs */
	pipe = OpenPipeStream(command, PG_BINARY_R);
	if (pipe == NULL)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not run pg_dump: %m")));
	initStringInfo(&script);
	while ((length = fread(part, 1, sizeof(part), pipe)) > 0)
	{
		CHECK_FOR_INTERRUPTS();
		appendBinaryStringInfo(&script, part, (int) length);
	}
	status = ClosePipeStream(pipe);
	if (status != 0 && catalog_is_pinned())
		pinned_catalog_check_files();	/* the better explanation, if it applies */
	if (status != 0)
		ereport(ERROR,
				(errcode(ERRCODE_EXTERNAL_ROUTINE_EXCEPTION),
				 errmsg("pg_dump could not read the schema"),
				 errdetail_internal("%s", status == -1 ? "its end is not known" : wait_result_to_str(status)),
				 errhint("See the server log for pg_dump's message. pg_dump connects through the Unix "
						 "socket as \"%s\", which needs a pg_hba.conf entry without a password, or a "
						 "password file.",
						 GetUserNameFromId(BOOTSTRAP_SUPERUSERID, false))));
	return with_own_encoding(without_commands_of_psql(script.data));
}

static bool
is_our_label(Node *statement, const void *unused)
{
	return security_label_is_ours(statement);
}

/* Whether pg_dump prints our own labels depends on its version, so they are left out here. */
static char *
dump_definitions(const char *command)
{
	char	   *script = local_extensions_leave_out(run_command(command));

	if (strstr(script, "SECURITY LABEL FOR " LOCAL_OBJECT_PROVIDER) == NULL)
		return script;
	return schema_script_without(script, is_our_label, NULL);
}

/* pg_dumpall cannot import a snapshot, so what it has read must not have changed since ours. */
static void
check_roles_unchanged(void)
{
	static const Oid catalogs[] = {
		AuthIdRelationId, AuthMemRelationId, DbRoleSettingRelationId, ParameterAclRelationId,
		SharedDescriptionRelationId, SharedSecLabelRelationId
	};

	for (int i = 0; i < lengthof(catalogs); i++)
		if (pinned_catalog_has_changed(catalogs[i]))
			pinned_catalog_report_change("A role was changed while the roles were dumped.");
}

char *
schema_dump_roles(void)
{
	char	   *script = run_command(make_command_for_roles());

	/* A tagged database is dumped long after the snapshot, and its receiver has the roles already. */
	if (catalog_is_pinned() && own_database_tag() == 0)
		check_roles_unchanged();
	return local_roles_leave_out(script);
}

/* ---- what pg_dump leaves out ---- */

/* Names the installed versions, because CREATE EXTENSION would install the default ones. */
static const char extensions_query[] =
	"SELECT string_agg(CASE WHEN n.nspname ~ '^pg_' OR m.objid IS NOT NULL THEN '' ELSE"
	" format('CREATE SCHEMA IF NOT EXISTS %I; ', n.nspname) END"
	" || format('CREATE EXTENSION IF NOT EXISTS %I %sVERSION %L CASCADE;', e.extname,"
	" CASE WHEN m.objid IS NULL THEN format('SCHEMA %I ', n.nspname) END, e.extversion), E'\n'"
	" ORDER BY e.oid)"
	" FROM pg_extension AS e JOIN pg_namespace AS n ON n.oid = e.extnamespace"
	" LEFT JOIN pg_depend AS m ON m.classid = 'pg_namespace'::regclass AND m.objid = n.oid AND m.deptype = 'e'"
	" WHERE e.extname NOT IN ('pg_quorum', 'plpgsql') AND NOT EXISTS (SELECT FROM pg_seclabel"
	"  WHERE provider = '" LOCAL_OBJECT_PROVIDER "' AND classoid = n.tableoid AND objoid = n.oid)";

/*
 * Drops the local indexes that pg_dump has included. Creating them first costs little, because the
 * tables are empty where the script runs.
 */
static const char local_indexes_query[] =
	"SELECT string_agg(format('DROP INDEX IF EXISTS %I.%I;', n.nspname, c.relname), E'\n' ORDER BY c.oid)"
	" FROM pg_seclabel AS l JOIN pg_class AS c ON c.oid = l.objoid"
	" JOIN pg_namespace AS n ON n.oid = c.relnamespace JOIN pg_index AS i ON i.indexrelid = c.oid"
	" WHERE l.classoid = 'pg_class'::regclass AND l.provider = '" LOCAL_OBJECT_PROVIDER "'"
	" AND NOT EXISTS (SELECT FROM pg_seclabel AS t"
	" WHERE t.classoid = l.classoid AND t.objoid = i.indrelid AND t.provider = l.provider)";

static const char *
query_text(const char *query)
{
	const char *text = internal_query_value(query, 0, NULL, NULL);

	return text != NULL ? text : "";
}

/*
 * pg_dump assumes that the target has schema public as initdb made it, but either node may have
 * dropped it.  The receiver skips CREATE SCHEMA, with its GRANT, if the schema exists.
 */
static const char *
statement_for_public(void)
{
	if (OidIsValid(get_namespace_oid("public", true)))
		return "CREATE SCHEMA public AUTHORIZATION pg_database_owner"
			" GRANT USAGE ON SCHEMA public TO PUBLIC;";
	return "DROP SCHEMA public;";
}

char *
schema_dump(const char *schema_name)
{
	char	   *roles = schema_name[0] == '\0' ? schema_dump_roles() : NULL;	/* soon after the snapshot */
	char	   *script = psprintf("%s\n%s\n%s", dump_definitions(make_command(schema_name)),
								  query_text(local_indexes_query),
								  concurrent_replay_script(schema_name));

	script = script_details_add(schema_name, script);
	if (schema_name[0] != '\0')
		return script;
	return psprintf("%s\n%s%s%s\n%s\n%s\n" DATABASE_SCRIPT_MARK "%s", roles,
					local_roles_describe(), type_oids_of_database(), statement_for_public(),
					query_text(extensions_query), database_properties_script(), script);
}

const char *
schema_dump_definitions(const char *script)
{
	const char *mark = schema_script_find_mark(script, DATABASE_SCRIPT_MARK);

	return mark != NULL ? mark : script;
}

/* --verbose also reports its progress, object by object.  Errors have shown in the run without it. */
char *
schema_dump_with_oids(const char *schema_name)
{
	return dump_definitions(psprintf("%s --verbose 2>" DEVNULL, make_command(schema_name)));
}
