/*
 * ddl_extensions.c
 *	  Lets the script of an extension run on other nodes as it did on the origin; see the header.
 *
 * Scripts such as that of postgis_topology read the session's default search path, append their
 * schema, and make the result the path of the database and of the session.  An apply worker's default
 * is pg_catalog alone, and its settings must outlast the statement unchanged.
 *
 * postgis_extensions_upgrade() sets pg_extension.extversion to "ANY", so that the ALTER EXTENSION
 * after it runs a particular script.  The statement takes that version along.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "access/xact.h"
#include "commands/sequence.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_extension.h"
#include "commands/extension.h"
#include "nodes/parsenodes.h"
#include "utils/builtins.h"
#include "utils/guc.h"

#include "base/catalog/replicated_schemas.h"
#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/hook_call.h"
#include "base/util/internal_query.h"
#include "log/sequences/sequence_place.h"
#include "ipc/status/known_nodes.h"
#include "schema/common/ddl_targets.h"
#include "schema/common/ddl_text.h"
#include "schema/common/schema_tables.h"
#include "schema/extensions/ddl_extensions.h"
#include "tables/apply_internal.h"
#include "transaction/capture/checks/catalog_rows.h"
#include "transaction/capture/rows/written_tables.h"
#include "transaction/remote/catalog_difference.h"
#include "transaction/remote/held_peers.h"

/* Among the statement's settings, so it is in force for just as long as they are. */
#define ORIGIN_PATH "quorum_origin.default_search_path"
#define ORIGIN_VERSION "quorum_origin.extension_version"

#define BUILT_IN_PATH "\"$user\", public"

/* While an ALTER EXTENSION runs that begins at a version which the other nodes do not have. */
static const char *forced_version = NULL;

/*
 * Returns "name version" for the extension, and only the names of the extensions that it requires,
 * whose versions may differ between nodes.
 */
static const char packages_query[] =
	"WITH RECURSIVE needed(extension) AS (SELECT oid FROM pg_catalog.pg_extension WHERE extname = $1"
	" UNION SELECT refobjid FROM needed"
	" JOIN pg_catalog.pg_depend ON classid = 'pg_catalog.pg_extension'::pg_catalog.regclass"
	" AND objid = extension AND refclassid = classid)"
	" SELECT pg_catalog.string_agg(CASE extname WHEN $1 THEN extname || ' ' || extversion ELSE extname END, E'\\n')"
	" FROM needed JOIN pg_catalog.pg_extension ON oid = extension";

/* In the member's home database, because it may not have this one yet. */
static void
check_member(const MemberState *member, const char *packages)
{
	char	   *why_not = NULL;
	PeerConnection *peer = peer_connect_to(member->conninfo, NULL, NULL, psprintf("node \"%s\"", member->node_name),
										   &why_not);
	PeerResult *answer;

	if (peer == NULL)
		return;					/* it reports a missing package when it applies the entry */
	answer = peer_query(peer, missing_packages_query, 1, &packages);
	peer_close(peer);
	if (answer->rows[0][0] != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("node \"%s\" does not have the package of extension %s", member->node_name, answer->rows[0][0]),
				 errdetail("All nodes must have the same version of the extension."),
				 errhint("Install the package there, and run the statement again.")));
}

/*
 * Raises an error if a reachable node lacks the package. On a node that is unreachable, or loses the
 * package later, apply stops at the entry, reports the reason in last_error, and resumes once the
 * package is installed.
 */
static void
check_packages(const char *extension)
{
	char	   *packages = internal_query_value(packages_query, TEXT_PARAMETER(extension));
	ListCell   *cell;

	foreach(cell, packages != NULL ? other_data_nodes() : NIL)
		if (member_is_in_contact(((PeerCall *) lfirst(cell))->member))
			check_member(((PeerCall *) lfirst(cell))->member, packages);
}

void
ddl_extensions_note(DdlStatement *statement)
{
	DdlRecord  *record = &statement->record;

	check_packages(ddl_extension_in(statement->node));
	record->statement = ddl_text_of_extension(ddl_extension_in(statement->node), statement->node);
	record->settings = lappend(record->settings, pstrdup(ORIGIN_PATH));
	record->settings = lappend(record->settings, pstrdup(GetConfigOptionResetString("search_path")));
	if (forced_version != NULL)
		record->settings = lappend(lappend(record->settings, pstrdup(ORIGIN_VERSION)),
								   pstrdup(forced_version));
}

void
ddl_extensions_note_required(DdlStatement *statement)
{
	ListCell   *cell;

	foreach(cell, statement->effects.touched_in_database)
	{
		const ObjectAddress *object = lfirst(cell);
		char	   *name = object->classId == ExtensionRelationId ? get_extension_name(object->objectId) : NULL;

		if (name != NULL && strcmp(name, ddl_extension_in(statement->node)) != 0)
			statement->prerequisites = lappend(statement->prerequisites,
											   ddl_text_of_extension(name, statement->node));
	}
}

/* ---- on the origin ---- */

static char *
installed_version(const char *extension)
{
	return internal_query_value("SELECT extversion FROM pg_extension WHERE extname = $1",
								TEXT_PARAMETER(extension));
}

/* If no script runs after the UPDATE of pg_extension, that row stays unexplained and COMMIT fails. */
static void
update_from_forced_version(UtilityCall *call)
{
	const char *extension = pstrdup(((AlterExtensionStmt *) call->statement->utilityStmt)->extname);
	const char *version = installed_version(extension);

	forced_version = version;
	PG_TRY();
	{
		utility_goes_on(call);
	}
	PG_FINALLY();
	{
		forced_version = NULL;
	}
	PG_END_TRY();
	CommandCounterIncrement();
	if (strcmp(installed_version(extension), version) != 0)
		catalog_rows_explain(ExtensionRelationId, 1);
}

/* A copy of the database relies on CREATE EXTENSION for some kinds of members (extension_members.h). */
static void
change_members(UtilityCall *call)
{
	const AlterExtensionContentsStmt *statement = (AlterExtensionContentsStmt *) call->statement->utilityStmt;

	utility_goes_on(call);
	ereport(NOTICE,
			(errmsg("the members of extension \"%s\" may now differ from those that its script creates",
					statement->extname),
			 errdetail("A node that joins or resynchronizes gets this change only for a schema, relation, "
					   "enum, domain, composite type, or function that is not written in C."),
			 errhint("For other objects, make the same change in the extension's script on all nodes.")));
}

/* ---- on the other nodes ---- */

static void
force_version(const char *extension)
{
	internal_query_run(psprintf("UPDATE pg_extension SET extversion = %s WHERE extname = %s",
								quote_literal_cstr(GetConfigOption(ORIGIN_VERSION, false, false)),
								quote_literal_cstr(extension)));
	CommandCounterIncrement();
}

/* The statement's own path was set with a higher priority, so only the default changes. */
static void
set_default_path(const char *path)
{
	SetConfigOption("search_path", path, PGC_SUSET, PGC_S_OVERRIDE);
}

static void
run_script(UtilityCall *call)
{
	const char *origin_path = GetConfigOption(ORIGIN_PATH, true, false);
	char	   *own_path = pstrdup(GetConfigOptionResetString("search_path"));
	const char *origin_version = GetConfigOption(ORIGIN_VERSION, true, false);
	Node	   *statement = call->statement->utilityStmt;
	bool		has_called_nextval = apply_is_tentative && sequence_nextval_was_called();
	int			level = NewGUCNestLevel();

	if (IsA(statement, AlterExtensionStmt) && origin_version != NULL && origin_version[0] != '\0')
		force_version(((AlterExtensionStmt *) statement)->extname);

	/* A dump has no such setting, nor has a statement of release 1.1. */
	set_default_path(origin_path != NULL && origin_path[0] != '\0' ? origin_path : BUILT_IN_PATH);
	PG_TRY();
	{
		utility_goes_on(call);
		AtEOXact_GUC(false, level); /* also undoes SET without LOCAL */
	}
	PG_FINALLY();
	{
		set_default_path(own_path);
	}
	PG_END_TRY();

	/* Confirmation refuses nextval() in earlier statements, but a script may use its own sequences. */
	if (!has_called_nextval)
		ResetSequenceCaches();
}

/* ---- the hook ---- */

static bool
is_replicated_on_origin(void)
{
	return !am_apply_worker && !creating_extension && quorum_ddl != DDL_LOCAL && in_quorum_database() &&
		database_capture_is_complete();
}

/* A script's statements are not noted one by one, but they too can rename a replicated table. */
static void
run_part_of_script(UtilityCall *call)
{
	Node	   *statement = copyObject(call->statement->utilityStmt);

	utility_goes_on(call);
	CommandCounterIncrement();
	schema_tables_follow(statement, NULL);
}

void
extension_script_utility(UtilityCall *call)
{
	Node	   *statement = call->statement->utilityStmt;

	if (am_apply_worker && (IsA(statement, CreateExtensionStmt) || IsA(statement, AlterExtensionStmt)))
		run_script(call);
	else if (IsA(statement, AlterExtensionStmt) && is_replicated_on_origin() &&
			 list_member_oid(catalogs_unexplained(), ExtensionRelationId))
		update_from_forced_version(call);
	else if (IsA(statement, AlterExtensionContentsStmt) && is_replicated_on_origin())
		change_members(call);
	else if (creating_extension && in_quorum_database() && replicated_schemas_exist())
		run_part_of_script(call);
	else
		utility_goes_on(call);
}
