/*
 * extension_limits.c
 *	  Extensions that cannot work in a replicated database; see the header.
 *
 * This list is a courtesy.  The guarantee is the check at COMMIT, which also stops an extension
 * that is not listed, but only at its first write.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "commands/extension.h"

#include "base/catalog/replicated_schemas.h"
#include "base/node/config.h"
#include "base/node/workers.h"
#include "base/util/hook_call.h"
#include "schema/extensions/extension_limits.h"
#include "transaction/capture/checks/complete.h"
#include "transaction/capture/rows/written_tables.h"

#define HINT "Use the extension in a database that is not replicated."

typedef struct UnsupportedExtension
{
	const char *name;
	const char *reason;
} UnsupportedExtension;

static const UnsupportedExtension unsupported[] = {
	{"timescaledb", "TimescaleDB creates and fills its chunks without statements or triggers."},
	{"citus", "Citus keeps rows on other servers, and its metadata describes a single server."},
	{"citus_columnar", "Columnar tables do not support the row triggers that capture changes."},
	{"pglogical", "The metadata of pglogical describes a single server."}
};

static bool
is_installed(const UnsupportedExtension *extension)
{
	return OidIsValid(get_extension_oid(extension->name, true));
}

static void
report(const UnsupportedExtension *extension)
{
	report_left_behind(psprintf("extension \"%s\"", extension->name), extension->reason, HINT);
}

void
extension_limits_utility(UtilityCall *call)
{
	const CreateExtensionStmt *statement = (CreateExtensionStmt *) call->statement->utilityStmt;
	bool		may_appear[lengthof(unsupported)];

	if (!IsA(statement, CreateExtensionStmt) || am_apply_worker || quorum_ddl == DDL_LOCAL ||
		!in_quorum_database() || !database_is_replicated())
	{
		utility_goes_on(call);
		return;
	}
	for (int i = 0; i < lengthof(unsupported); i++)
	{
		bool		is_named = strcmp(unsupported[i].name, statement->extname) == 0;

		may_appear[i] = !is_named && !is_installed(&unsupported[i]);
		if (is_named && !is_installed(&unsupported[i]))
			report(&unsupported[i]);
	}
	utility_goes_on(call);

	/* CASCADE creates the required extensions without a statement. */
	for (int i = 0; i < lengthof(unsupported); i++)
		if (may_appear[i] && is_installed(&unsupported[i]))
			report(&unsupported[i]);
}

void
extensions_check_supported(void)
{
	for (int i = 0; i < lengthof(unsupported); i++)
		if (is_installed(&unsupported[i]))
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("cannot replicate a database with extension \"%s\"", unsupported[i].name),
					 errdetail_internal("%s", unsupported[i].reason),
					 errhint(HINT)));
}
