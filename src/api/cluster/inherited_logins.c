/*
 * inherited_logins.c
 *	  Closes the local roles and databases of a physical copy; see the header.
 *
 * A logical copy creates such roles without LOGIN in the first place (schema/roles/local_roles.c).
 *
 * Locks: those of ALTER ROLE and ALTER DATABASE, in a background worker.
 */
#include "postgres.h"

#include "catalog/pg_authid.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/guc.h"

#include "api/cluster/inherited_logins.h"
#include "api/cluster/membership.h"
#include "base/catalog/lineage.h"
#include "base/catalog/local_objects.h"
#include "base/catalog/replicated_schemas.h"
#include "base/node/identity.h"
#include "base/util/conninfo.h"
#include "base/util/internal_query.h"
#include "base/util/worker_step.h"
#include "schema/common/schema_tables.h"
#include "schema/databases/database_job.h"
#include "schema/roles/local_roles.h"

#define SLOT_TIMEOUT_MS 10000

/*
 * A copy of another node looks like a node that was restored from its own backup, or has lost its journal.
 * Only in the first case is the node that wrote the data still a member, under another name.
 */
static bool
is_copy_of_other_node(PeerConnection *leader, const char *node_name)
{
	Lineage		source;

	if (identity_exists() || !database_has_remains())
		return false;
	if (!lineage_of_database(&source))
		return true;
	return peer_query(leader, "SELECT FROM quorum.node_members() WHERE node_id = $1 AND node_name <> $2",
					  2, (const char *[]) {psprintf("%u", source.node_id), node_name})->row_count > 0;
}

static void
run_script(void *script)
{
	internal_query_run(script);
}

static void
commit_script(void)
{
	/* Durable before the node has an identity, but without waiting for a standby of the copy's source. */
	SetConfigOption("synchronous_commit", "local", PGC_SUSET, PGC_S_OVERRIDE);
	worker_begin_transaction();
	schema_do_own_work(run_script, pstrdup(database_job_argument));
	worker_commit_transaction();
}

/* The administrator and the other nodes must still be able to log in. */
static List *
list_logins(const char *conninfo)
{
	const char *peer = conninfo_get_user(conninfo);
	List	   *names = NIL;
	ListCell   *cell;

	foreach(cell, internal_query_oids("SELECT oid FROM pg_authid WHERE rolcanlogin ORDER BY rolname"))
	{
		Oid			role = lfirst_oid(cell);

		if (object_is_local(AuthIdRelationId, role) && role != BOOTSTRAP_SUPERUSERID &&
			role != GetSessionUserId() && (peer == NULL || role != get_role_oid(peer, true)))
			names = lappend(names, GetUserNameFromId(role, false));
	}
	return names;
}

/*
 * The setting marks a frozen copy (transaction/reads/frozen_rows.h).  Programs connect to the databases
 * of initdb in order to manage the server, so those stay as they are.
 */
static const char freeze_query[] =
	"SELECT format('ALTER DATABASE %I SET default_transaction_read_only = on;', datname)"
	" FROM pg_database WHERE datname NOT IN (current_database(), 'postgres', 'template0', 'template1')"
	" AND datconnlimit <> -2 AND oid NOT IN (SELECT objoid FROM pg_shseclabel"
	"  WHERE classoid = 'pg_database'::regclass AND provider = '" CLUSTER_LABEL_PROVIDER "')";

void
inherited_logins_disable(PeerConnection *leader, const char *node_name, const char *conninfo)
{
	List	   *names;
	StringInfoData script;
	const ErrorData *error;
	ListCell   *cell;

	if (!is_copy_of_other_node(leader, node_name))
		return;
	names = list_logins(conninfo);
	initStringInfo(&script);
	foreach(cell, names)
		appendStringInfo(&script, "ALTER ROLE %s NOLOGIN;", quote_identifier(lfirst(cell)));
	if (database_is_replicated())
		foreach(cell, internal_query_texts(freeze_query, 0, NULL, NULL))
			appendStringInfoString(&script, lfirst(cell));
	if (script.len == 0)
		return;

	/* A join goes on after its caller was canceled, so this cannot be part of the caller's transaction. */
	error = database_job_run(&(DatabaseJob) {
		.function = commit_script,
		.argument = script.data,
		.argument_size = (Size) script.len + 1,
		.slot_timeout_ms = SLOT_TIMEOUT_MS
	});
	if (error != NULL)
		ereport(ERROR,
				(errcode(error->sqlerrcode),
				 errmsg("could not close the local roles and databases of this copy's source: %s",
						error->message),
				 errdetail("This server has not joined the cluster."),
				 errhint("%s", error->hint != NULL ? error->hint : "Retry the call.")));
	foreach(cell, names)
		local_roles_warn_no_login(lfirst(cell));
}
