/*
 * node_check.c
 *	  What the cluster functions check of a node before they believe it: its name, its conninfo, and where that leads.
 *
 * Runs in client backends.  Must never write anything, and never put a conninfo into a message: its owner may have left a password
 * in it.
 *
 * Takes no locks but QuorumShmem->lock, shortly.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "commands/dbcommands.h"
#include "fmgr.h"
#include "libpq-fe.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/timestamp.h"

#include "base/catalog/extension_version.h"
#include "base/catalog/instance.h"
#include "base/catalog/replicated_tables.h"
#include "base/catalog/unfinished_copy.h"
#include "base/node/config.h"
#include "base/node/former_member.h"
#include "base/node/identity.h"
#include "base/node/late_settings.h"
#include "base/node/log_format.h"
#include "transaction/remote/node_check.h"
#include "transaction/remote/peer_address.h"
#include "transaction/sessions/writer.h"

PG_FUNCTION_INFO_V1(quorum_check_installation);
PG_FUNCTION_INFO_V1(quorum_instance_id);

void
require_shared_state(void)
{
	if (QuorumShmem == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("pg_quorum is not loaded by the server"),
				 errhint("Add pg_quorum to shared_preload_libraries and restart the server.")));
}

void
require_membership(NodeIdentity *identity)
{
	require_shared_state();
	writer_await_start();
	if (IsTransactionState() && replicated_tables_await_update())
		refuse_outdated_extension();
	shmem_get_identity(identity);
	if (identity->node_id != 0)
		return;
	if (identity_exists())
		report_node_not_started();
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("this node is not a member of a cluster"),
			 errhint("Call quorum.create_cluster() or quorum.join_cluster() first.")));
}

void
refuse_if_member(void)
{
	NodeIdentity identity;

	shmem_get_identity(&identity);
	if (identity.node_id == 0 && !identity_exists())
	{
		refuse_outdated_extension();
		refuse_unfinished_copy();	/* a backup of a member that was still joining */
		return;
	}
	if (pg_atomic_read_u32(&QuorumShmem->removed) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node was removed from its cluster, and has not left it yet"),
				 errhint("SELECT quorum.leave_cluster() makes it a standalone server that keeps its rows. " REJOIN_HINT)));
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("this node is already a member of a cluster"),
			 identity.node_id != 0 ? errdetail("The node's name is \"%s\".", identity.node_name) : 0,
			 errhint("An instance belongs to one cluster; see quorum.status and quorum.nodes.")));
}

void
check_node_name(const char *node_name)
{
	size_t		length = strlen(node_name);

	if (length >= 1 && length < NAMEDATALEN &&
		strspn(node_name, "abcdefghijklmnopqrstuvwxyz0123456789_-") == length &&
		node_name[0] != '_' && node_name[0] != '-')
		return;
	ereport(ERROR,
			(errcode(ERRCODE_INVALID_NAME),
			 errmsg("invalid node name \"%s\"", node_name),
			 errhint("A node name has 1 to %d lower-case letters, digits, underscores and hyphens, and starts with a letter or digit.",
					 NAMEDATALEN - 1)));
}

/* The statement is kept out of the server log: the conninfo stands in it, and a password perhaps. */
static void
refuse_conninfo(const char *parameter, const char *detail, const char *hint)
{
	ereport(ERROR,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
			 errmsg("invalid value for parameter \"%s\"", parameter),
			 errdetail_internal("%s", detail),
			 hint ? errhint("%s", hint) : 0,
			 errhidestmt(true)));
}

/*
 * The server itself connects, so it may be let in where its caller would not be, and as somebody else: by a Unix socket, say.  Who is no superuser can only say
 * where another node is, and how safely it is to be reached.
 */
static bool
may_be_given(const PQconninfoOption *option)
{
	static const char *const keywords[] = {"host", "hostaddr", "port", "dbname", "user", "channel_binding", "gssencmode", "connect_timeout",
		"keepalives", "keepalives_idle", "keepalives_interval", "keepalives_count", "tcp_user_timeout"};

	if (superuser())
		return true;

	/* With a colon, sslkey names an OpenSSL engine, which may be any library.  sslkeylogfile is written to. */
	if (strcmp(option->keyword, "sslkey") == 0)
		return strchr(option->val, ':') == NULL;
	if (strncmp(option->keyword, "ssl", strlen("ssl")) == 0)
		return strcmp(option->keyword, "sslkeylogfile") != 0;
	for (int i = 0; i < lengthof(keywords); i++)
		if (strcmp(option->keyword, keywords[i]) == 0)
			return strcmp(option->keyword, "host") != 0 || strpbrk(option->val, "/@\\") == NULL;
	return false;
}

void
check_conninfo(const char *conninfo, const char *parameter)
{
	const char *refused = NULL;
	char	   *libpq_error = NULL;
	PQconninfoOption *options = PQconninfoParse(conninfo, &libpq_error);
	bool		has_host = false;
	bool		has_address = false;
	bool		has_password = false;

	/* libpq quotes parts of the string in its message, so that is left out: it could be the password. */
	if (options == NULL)
	{
		PQfreemem(libpq_error);
		refuse_conninfo(parameter, "The value is not a valid libpq connection string.",
						"Write it like 'host=10.0.0.1 port=5432 dbname=app', or as a postgresql:// URI.");
	}
	for (PQconninfoOption *option = options; option->keyword != NULL; option++)
	{
		if (option->val == NULL || option->val[0] == '\0')
			continue;
		has_host |= strcmp(option->keyword, "host") == 0 || strcmp(option->keyword, "service") == 0;
		has_address |= strcmp(option->keyword, "hostaddr") == 0;
		if (strcmp(option->keyword, "password") == 0 || strcmp(option->keyword, "sslpassword") == 0)
			has_password = true;
		else if (!may_be_given(option))
			refused = option->keyword;	/* libpq's own text, which stays */
	}
	PQconninfoFree(options);

	if (has_password)
		refuse_conninfo(parameter, "The connection string contains a password, which would be stored in the cluster's log.",
						"Use the password file of the account that runs the server (~/.pgpass) or a client certificate.");
	if (refused != NULL && strcmp(refused, "sslkey") == 0)
		refuse_conninfo(parameter, "The connection string names an OpenSSL engine in \"sslkey\".",
						"Non-superusers can only name a key file, whose path has no colon.");
	if (refused != NULL)
		refuse_conninfo(parameter, strcmp(refused, "host") == 0 ? "The connection string specifies a Unix socket." : psprintf("The connection string sets \"%s\".", refused),
						"Non-superusers can specify only host, hostaddr, port, dbname, user, and options that begin with ssl, except sslkeylogfile.");

	/* libpq looks the password up by "host", and sends it to "hostaddr". */
	if (has_host && has_address && !caller_may_direct_password())
		refuse_conninfo(parameter, "The connection string sets both \"host\" and \"hostaddr\".",
						"Give only one of them, or ask a superuser. The password for the host would be sent to the address.");
	if (!has_host && !has_address)
		refuse_conninfo(parameter, "The connection string does not specify a host.",
						"Add host=... with the address at which the other nodes reach this server.");
	if (strlen(conninfo) >= QUORUM_MAX_CONNINFO)
		refuse_conninfo(parameter, psprintf("The connection string is longer than %d bytes.", QUORUM_MAX_CONNINFO - 1), NULL);
}

/* A clone has the same system identifier, but was not started in the same microsecond. */
char *
own_instance_id(void)
{
	return psprintf(UINT64_FORMAT "-" INT64_FORMAT, GetSystemIdentifier(), PgStartTime);
}

/* Only catalogs, so that it can be asked of any server; CASE, as pg_has_role() fails for a role that does not exist. */
static const char installation_query[] =
	"SELECT pg_catalog.current_database(), pg_catalog.pg_is_in_recovery(), "
	"(SELECT extversion FROM pg_catalog.pg_extension WHERE extname = 'pg_quorum'), "
	"current_user, "
	"CASE WHEN EXISTS (SELECT FROM pg_catalog.pg_roles WHERE rolname = $1::text) "
	"THEN pg_catalog.pg_has_role(current_user, $1::name, 'USAGE') ELSE false END";

void
check_is_quorum_node_ahead(PeerConnection *peer, const char *role)
{
	peer_send_ahead(peer, installation_query, 1, &role);
}

void
check_is_quorum_node(PeerConnection *peer, const char *target, const char *role)
{
	PeerResult *result = peer_query(peer, installation_query, 1, &role);

	if (strcmp(result->rows[0][1], "t") == 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("%s is a standby server", target),
				 errhint("Each node of a cluster is a primary server; promote it first.")));
	if (result->rows[0][2] == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("database \"%s\" of %s does not have the extension pg_quorum", result->rows[0][0], target),
				 errhint("Run CREATE EXTENSION pg_quorum on that server in the database named by "
						 "quorum.database, and specify that database in the conninfo.")));
	if (strcmp(result->rows[0][4], "t") != 0)
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("role \"%s\" on %s is not a member of %s", result->rows[0][3], target, role),
				 errhint("Run GRANT %s TO %s on that server.",
						 role, quote_identifier(result->rows[0][3]))));
}

void
check_is_instance(PeerConnection *peer, const char *target, const char *instance_id)
{
	static const char query[] = "SELECT quorum.instance_id()";

	peer_send_ahead(peer, query, 0, NULL);

	/* A standby asks only about itself, before it is promoted to join. */
	if (!RecoveryInProgress())
		check_is_quorum_node(peer, target, "quorum_peer");
	if (strcmp(peer_query(peer, query, 0, NULL)->rows[0][0], instance_id) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("conninfo points to a different server"),
				 errdetail("The server that responded is not %s.", target),
				 errhint("Give the host and port at which the other nodes, and the node itself, reach it.")));
}

void
check_leads_to_instance(const char *conninfo, const char *target, const char *instance_id)
{
	PeerConnection *peer = peer_connect(conninfo, NULL, target, NULL);

	check_is_instance(peer, target, instance_id);
	peer_close(peer);
}

Datum
quorum_instance_id(PG_FUNCTION_ARGS)
{
	PG_RETURN_TEXT_P(cstring_to_text(own_instance_id()));
}

bool
database_may_be_chosen(void)
{
	return !identity_exists() && former_member_get() == NULL && !instance_is_replicated() &&
		late_settings_database() == quorum_database && setting_is_unset("quorum.database");
}

/* Called while the extension is created. */
Datum
quorum_check_installation(PG_FUNCTION_ARGS)
{
	const char *database = get_database_name(MyDatabaseId);

	require_shared_state();

	/* A worker installs the extension in a database that is about to be adopted. */
	if (!in_quorum_database() && !(MyBackendType == B_BG_WORKER && instance_is_replicated()) && !database_may_be_chosen())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("pg_quorum can be created only in the database that quorum.database names"),
				 errdetail("This is database \"%s\", and quorum.database is \"%s\".", database ? database : "", quorum_database),
				 errhint("Connect to that database, or change quorum.database and restart the server.")));
	PG_RETURN_VOID();
}
