/*
 * ddl_extensions.c
 *	  Lets the script of an extension run on other nodes as it did on the origin; see the header.
 *
 * Scripts such as that of postgis_topology read the session's default search path, append their
 * schema, and make the result the path of the database and of the session.  An apply worker's default
 * is pg_catalog alone, and its settings must outlast the statement unchanged.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "commands/sequence.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_extension.h"
#include "commands/extension.h"
#include "nodes/parsenodes.h"
#include "utils/guc.h"

#include "base/node/workers.h"
#include "base/util/hook_call.h"
#include "log/sequences/sequence_place.h"
#include "replica/schema/ddl_extensions.h"
#include "replica/schema/ddl_text.h"
#include "replica/tables/apply_internal.h"

/* Among the statement's settings, so it is in force for just as long as they are. */
#define ORIGIN_PATH "quorum_origin.default_search_path"

#define BUILT_IN_PATH "\"$user\", public"

void
ddl_extensions_note(DdlRecord *record)
{
	record->settings = lappend(record->settings, pstrdup(ORIGIN_PATH));
	record->settings = lappend(record->settings, pstrdup(GetConfigOptionResetString("search_path")));
}

List *
ddl_extensions_required(Node *statement, const DdlEffects *effects)
{
	List	   *statements = NIL;
	ListCell   *cell;

	if (!IsA(statement, CreateExtensionStmt))
		return NIL;
	foreach(cell, effects->touched_in_database)
	{
		const ObjectAddress *object = lfirst(cell);
		char	   *name = object->classId == ExtensionRelationId ? get_extension_name(object->objectId) : NULL;

		if (name != NULL && strcmp(name, ((CreateExtensionStmt *) statement)->extname) != 0)
			statements = lappend(statements, ddl_text_of_extension(name, statement));
	}
	return statements;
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
	bool		has_drawn = apply_is_tentative && sequence_nextval_was_called();
	int			level = NewGUCNestLevel();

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
	if (!has_drawn)
		ResetSequenceCaches();
}

void
extension_script_utility(UtilityCall *call)
{
	Node	   *statement = call->statement->utilityStmt;

	if (am_apply_worker && (IsA(statement, CreateExtensionStmt) || IsA(statement, AlterExtensionStmt)))
		run_script(call);
	else
		utility_goes_on(call);
}
