/*
 * peer_role.c
 *	  The peer role and the server's password file, as quorumctl sets them up (auth/access.py).
 *
 * Each line of the password file names its host.  A password for "*" would be sent to any server that
 * a member of quorum_admin names in a connection string.  So the members need a line for each node
 * that joins.  They copy their own password for it, which therefore never crosses the network.
 *
 * Locks: an object lock while the password file is rewritten.
 */
#include "postgres.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "catalog/pg_authid.h"
#include "fmgr.h"
#include "libpq/crypt.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/memutils.h"

#include "api/cluster/leadership.h"
#include "api/cluster/membership.h"
#include "api/cluster/peer_role.h"
#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/util/conninfo.h"
#include "base/util/file_bytes.h"
#include "base/util/internal_query.h"
#include "base/util/worker_step.h"
#include "replica/config/peer_password.h"
#include "schema/databases/database_job.h"
#include "transaction/remote/node_check.h"

#define SLOT_TIMEOUT_MS 10000
#define PASSWORD_FILE_LOCK 0x5150	/* a sub-ID that no other lock on pg_authid has */

PG_FUNCTION_INFO_V1(quorum_allow_peer);

/* ---- the password file ---- */

static void
append_field(StringInfo line, const char *value, char end)
{
	if (strpbrk(value, "\r\n") != NULL || strcmp(value, "*") == 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("a host, port, role or password must not contain a line break or be \"*\"")));
	for (const char *c = value; *c != '\0'; c++)
		appendStringInfo(line, *c == ':' || *c == '\\' ? "\\%c" : "%c", *c);
	appendStringInfoChar(line, end);
}

/* The file that libpq reads for this connection string. */
static char *
password_file(const char *conninfo)
{
	char		home[MAXPGPATH];
	const char *path = conninfo_get_option(conninfo, "passfile");

	if (path == NULL)
		path = getenv("PGPASSFILE");
	if (path != NULL && path[0] != '\0')
		return pstrdup(path);
	if (!get_home_path(home))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the server's account has no home directory for a password file"),
				 errhint("Set PGPASSFILE in the server's environment, and restart it.")));
	return psprintf("%s/.pgpass", home);
}

static void
store_password(const char *path, const char *conninfo, const char *password)
{
	char	   *temporary_path = psprintf("%s.%d", path, MyProcPid);
	const char *host = conninfo_get_option(conninfo, "host");
	const char *port = conninfo_get_option(conninfo, "port");
	const char *role = conninfo_get_user(conninfo);
	StringInfoData content;
	StringInfoData old;
	char	   *key;
	int			fd;

	if (host == NULL)
		host = conninfo_get_option(conninfo, "hostaddr");
	if (host == NULL || role == NULL)
		return;					/* its owner has arranged the login in another way */
	initStringInfo(&content);
	append_field(&content, host, ':');
	append_field(&content, port != NULL ? port : DEF_PGPORT_STR, ':');
	appendStringInfoString(&content, "*:");
	append_field(&content, role, ':');
	key = pstrdup(content.data);
	append_field(&content, password, '\n');

	/* libpq uses the first line that matches, so the new one goes first. */
	LockSharedObject(AuthIdRelationId, InvalidOid, PASSWORD_FILE_LOCK, ExclusiveLock);
	if (file_read(path, MaxAllocSize / 4, &old))
		for (char *line = strtok(old.data, "\n"); line != NULL; line = strtok(NULL, "\n"))
			if (strncmp(line, key, strlen(key)) != 0)
				appendStringInfo(&content, "%s\n", line);

	/* The server's own mode for new files may allow group access.  file_replace() reports a failure. */
	(void) unlink(temporary_path);
	if ((fd = OpenTransientFilePerm(temporary_path, O_WRONLY | O_CREAT | O_EXCL, S_IRUSR | S_IWUSR)) >= 0)
		CloseTransientFile(fd);
	file_replace(path, temporary_path, &content);
	UnlockSharedObject(AuthIdRelationId, InvalidOid, PASSWORD_FILE_LOCK, ExclusiveLock);
}

void
peer_role_allow(const char *own_conninfo, const char *conninfo)
{
	char	   *password = password_in_file(own_conninfo);

	if (password[0] != '\0')
		store_password(password_file(own_conninfo), conninfo, password);
}

/* For quorum_peer, which knows the password already. */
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
check_existing_role(Oid role, const char *name, const char *password)
{
	const char *detail;
	char	   *secret = get_role_password(name, &detail);

	if (!is_member_of_role(role, get_role_oid("quorum_peer", false)))
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("role \"%s\" exists, but is not a member of quorum_peer", name),
				 errhint("Run GRANT quorum_peer TO %s, or name another user in the connection string.",
						 quote_identifier(name))));
	if (secret != NULL && password != NULL && plain_crypt_verify(name, secret, password, &detail) != STATUS_OK)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PASSWORD),
				 errmsg("role \"%s\" exists, and has another password", name),
				 errhint("Pass that password, or change it with ALTER ROLE.")));
}

static void
commit_script(void)
{
	worker_begin_transaction();
	internal_query_run(database_job_argument);
	worker_commit_transaction();
}

void
peer_role_set_up(const char *conninfo, const char *password)
{
	const char *name = conninfo_get_user(conninfo);
	const char *quoted = quote_identifier(name);
	Oid			role = get_role_oid(name, true);
	const ErrorData *error;
	StringInfoData script;

	if (OidIsValid(role))
		check_existing_role(role, name, password);
	else if (password == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
				 errmsg("the password must not be null, because role \"%s\" does not exist", name),
				 errhint("Pass a password, or first create the role in quorum_peer and arrange its login.")));
	if (password != NULL)
		store_password(password_file(conninfo), conninfo, password);
	if (OidIsValid(role) && database_has_remains())
		return;					/* a copy of a member, whose roles may be replicated */

	initStringInfo(&script);
	if (!OidIsValid(role))
		appendStringInfo(&script, "CREATE ROLE %s LOGIN REPLICATION PASSWORD %s IN ROLE quorum_peer;", quoted,
						 quote_literal_cstr(encrypt_password(PASSWORD_TYPE_SCRAM_SHA_256, name, password)));

	/* Beyond what the nodes need, quorumctl compares and changes their settings through this role. */
	appendStringInfo(&script, "GRANT quorum_admin, pg_monitor TO %s; GRANT CONNECT ON DATABASE %s TO %s;"
					 " GRANT EXECUTE ON FUNCTION pg_reload_conf() TO %s; GRANT ALTER SYSTEM ON PARAMETER"
					 " max_worker_processes, synchronous_standby_names, %s TO %s",
					 quoted, quote_identifier(quorum_database), quoted, quoted,
					 internal_query_value("SELECT string_agg(name, ', ') FROM pg_settings WHERE name LIKE"
										  " 'quorum.%' AND context <> 'internal'", 0, NULL, NULL), quoted);

	/* The caller is about to log in as the role, so it must be committed by then. */
	error = database_job_run(&(DatabaseJob) {
		.function = commit_script,
		.argument = script.data,
		.argument_size = (Size) script.len + 1,
		.slot_timeout_ms = SLOT_TIMEOUT_MS
	});
	if (error != NULL)
		ereport(ERROR,
				(errcode(error->sqlerrcode),
				 errmsg("could not set up role \"%s\": %s", name, error->message),
				 error->hint != NULL ? errhint("%s", error->hint) : 0));
}
