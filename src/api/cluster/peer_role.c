/*
 * peer_role.c
 *	  The peer role, as quorumctl sets it up (auth/access.py), and its password.
 *
 * Each server is given the password by its own administrator, so it never crosses the network.
 *
 * Locks: see base/node/node_passwords.c.
 */
#include "postgres.h"

#include "fmgr.h"
#include "libpq/crypt.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/builtins.h"

#include "api/cluster/leadership.h"
#include "api/cluster/membership.h"
#include "api/cluster/peer_role.h"
#include "base/node/config.h"
#include "base/node/node_passwords.h"
#include "base/node/shmem.h"
#include "base/util/conninfo.h"
#include "base/util/internal_query.h"
#include "base/util/worker_step.h"
#include "schema/databases/database_job.h"
#include "transaction/remote/node_check.h"

#define SLOT_TIMEOUT_MS 10000

PG_FUNCTION_INFO_V1(quorum_allow_peer);

/* ---- the password ---- */

void
peer_role_allow(const char *own_conninfo, const char *conninfo)
{
	const char *role = conninfo_get_user(conninfo);
	char	   *password = node_password_for(own_conninfo, NULL);

	if (password == NULL)
		password = password_in_file(own_conninfo);
	if (role != NULL && password[0] != '\0' && !node_password_exists(role) &&
		!password_file_covers(conninfo))
		node_password_store(conninfo, password);
}

/* For quorum_peer, which knows the password already.  A joining server calls it on each member. */
Datum
quorum_allow_peer(PG_FUNCTION_ARGS)
{
	char	   *conninfo = text_to_cstring(PG_GETARG_TEXT_PP(0));
	NodeStatus *status = palloc(sizeof(NodeStatus));
	NodeIdentity identity;
	const MemberState *self;

	require_membership(&identity);
	shmem_get_status(status);
	self = status_member(status, identity.node_id);
	if (self == NULL || conninfo_get_user(conninfo) == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 self == NULL ? errmsg("this node is not among the members of its cluster") :
				 errmsg("the connection string does not specify a user"),
				 errhint("On a member, pass the other node's conninfo as quorum.nodes shows it.")));
	peer_role_allow(self->conninfo, conninfo);
	PG_RETURN_VOID();
}

/* ---- the role ---- */

static void
require_peer_role(Oid role, const char *name)
{
	if (!is_member_of_role(role, get_role_oid("quorum_peer", false)))
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("role \"%s\" exists, but is not a member of quorum_peer", name),
				 errhint("Run GRANT quorum_peer TO %s, or name another role.", quote_identifier(name))));
}

static void
check_password(const char *name, const char *password)
{
	const char *detail;
	char	   *secret = get_role_password(name, &detail);

	if (secret != NULL && password != NULL && plain_crypt_verify(name, secret, password, &detail) != STATUS_OK)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PASSWORD),
				 errmsg("role \"%s\" exists, and has another password", name),
				 errhint("Pass that password, or change it with ALTER ROLE. To change the password of a running "
						 "cluster, give the new one to a second role.")));
}

static void
commit_script(void)
{
	worker_begin_transaction();
	internal_query_run(database_job_argument);
	worker_commit_transaction();
}

/* The caller or another node is about to log in as the role, so the script is committed at once. */
static void
run_script(const char *name, const char *script)
{
	const ErrorData *error = database_job_run(&(DatabaseJob) {
		.function = commit_script,
		.argument = script,
		.argument_size = strlen(script) + 1,
		.slot_timeout_ms = SLOT_TIMEOUT_MS
	});

	if (error != NULL)
		ereport(ERROR,
				(errcode(error->sqlerrcode),
				 errmsg("could not set up role \"%s\": %s", name, error->message),
				 error->hint != NULL ? errhint("%s", error->hint) : 0));
}

static char *
quoted_verifier(const char *name, const char *password)
{
	return quote_literal_cstr(encrypt_password(PASSWORD_TYPE_SCRAM_SHA_256, name, password));
}

static char *
create_statement(const char *name, const char *password)
{
	if (password == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
				 errmsg("the password must not be null, because role \"%s\" does not exist", name),
				 errhint("Pass a password, or first create the role in quorum_peer and arrange its login.")));
	return psprintf("CREATE ROLE %s LOGIN REPLICATION PASSWORD %s IN ROLE quorum_peer;",
					quote_identifier(name), quoted_verifier(name, password));
}

/* Beyond what the nodes need, quorumctl compares and changes their settings through this role. */
static char *
grant_statements(const char *name)
{
	const char *quoted = quote_identifier(name);

	return psprintf("GRANT quorum_admin, pg_monitor TO %s; GRANT CONNECT ON DATABASE %s TO %s;"
					" GRANT ALTER SYSTEM ON PARAMETER max_worker_processes, synchronous_standby_names, %s TO %s",
					quoted, quote_identifier(quorum_database), quoted,
					internal_query_value("SELECT string_agg(name, ', ') FROM pg_settings WHERE name LIKE"
										 " 'quorum.%' AND context <> 'internal'", 0, NULL, NULL), quoted);
}

void
peer_role_set_up(const char *conninfo, const char *password)
{
	const char *name = conninfo_get_user(conninfo);
	Oid			role = get_role_oid(name, true);

	if (!OidIsValid(role))
		run_script(name, psprintf("%s%s", create_statement(name, password), grant_statements(name)));
	else
	{
		require_peer_role(role, name);
		check_password(name, password);

		/* A copy of a member has the grants, and its roles may be replicated. */
		if (!database_has_remains())
			run_script(name, grant_statements(name));
	}
	if (password != NULL)
		node_password_store(conninfo, password);
}

void
peer_role_set_password(const char *conninfo, const char *password)
{
	const char *name = conninfo_get_user(conninfo);
	Oid			role = get_role_oid(name, true);

	if (!OidIsValid(role))
	{
		peer_role_set_up(conninfo, password);
		return;
	}
	require_peer_role(role, name);

	/* An earlier change of the password has retired the role, so no link depends on it. */
	if (internal_query_value(psprintf("SELECT 1 FROM pg_authid WHERE oid = %u AND NOT rolcanlogin", role),
							 0, NULL, NULL) != NULL)
		run_script(name, psprintf("ALTER ROLE %s LOGIN VALID UNTIL 'infinity' PASSWORD %s",
								  quote_identifier(name), quoted_verifier(name, password)));
	else
		check_password(name, password);
	node_password_store(conninfo, password);
}
