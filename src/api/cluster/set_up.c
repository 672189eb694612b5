/*
 * set_up.c
 *	  quorum.init() and quorum.join(): the set-up of a server, which quorumctl calls for independent ones.
 *
 * They prepare the login and the settings, and then do what create_cluster() and join_cluster() do.
 * quorum.replace_node() is such a join for a promoted standby, and quorum.set_peer_password() repeats
 * the preparation of the login.
 *
 * The preparations are not undone after a failure, and a repeated call finds them in place.
 *
 * Runs in the client backend of a superuser.  Must never show the password.
 *
 * Locks: see membership.c.
 */
#include "postgres.h"

#include "access/xact.h"
#include "commands/dbcommands.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"

#include "api/cluster/join.h"
#include "api/cluster/join_links.h"
#include "api/cluster/membership.h"
#include "api/cluster/peer_role.h"
#include "api/cluster/physical_copy.h"
#include "api/cluster/predecessor.h"
#include "api/cluster/set_writes.h"
#include "api/cluster/voters.h"
#include "base/node/identity.h"
#include "base/node/late_settings.h"
#include "base/node/shmem.h"
#include "base/util/conninfo.h"
#include "ipc/status/config_digest.h"
#include "schema/common/ddl_secrets.h"
#include "transaction/remote/leader_request.h"
#include "transaction/remote/node_check.h"

#define PEER_ROLE "quorum_link"

PG_FUNCTION_INFO_V1(quorum_init);
PG_FUNCTION_INFO_V1(quorum_join);
PG_FUNCTION_INFO_V1(quorum_replace_node);
PG_FUNCTION_INFO_V1(quorum_set_peer_password);
PG_FUNCTION_INFO_V1(quorum_wants_vote);

#define TEXT_ARGUMENT(number) (PG_ARGISNULL(number) ? NULL : text_to_cstring(PG_GETARG_TEXT_PP(number)))

/* ---- common to all ---- */

/* The statement's text may contain the password, so it is kept from the log and pg_stat_activity. */
static Datum
run_hidden(void (*function) (FunctionCallInfo), FunctionCallInfo fcinfo, const char *name, int nullable_number)
{
	secrets_hide_statement();
	pgstat_report_activity(STATE_RUNNING, psprintf("SELECT %s(...)", name));
	if (!superuser())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("must be superuser to call %s()", name),
				 errhint("Members of quorum_admin can call quorum.create_cluster() and quorum.join_cluster().")));
	for (int i = 0; i < PG_NARGS(); i++)
		if (PG_ARGISNULL(i) && i != nullable_number)
			ereport(ERROR,
					(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
					 errmsg("argument %d of %s() must not be null", i + 1, name)));
	function(fcinfo);
	PG_RETURN_VOID();
}

static void
check_password(const char *password)
{
	if (password != NULL && (password[0] == '\0' || strpbrk(password, "\r\n") != NULL))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("the password must not be empty or contain a line break")));
}

static void
check_call(const char *node_name, const char *password, const char *function, bool may_be_member)
{
	check_password(password);
	check_node_name(node_name);
	require_shared_state();
	if (!may_be_member)
		refuse_if_member();

	/* Other processes must see the extension, and a rollback would undo nothing. */
	PreventInTransactionBlock(true, function);
}

/*
 * Fills in what a connection string leaves out.  The role and the protection are those of `via`, if
 * that is not NULL, and the rest is this server's.
 */
static char *
complete(const char *conninfo, const char *parameter, const char *via, const char *port)
{
	const char *role = via != NULL ? conninfo_get_user(via) : PEER_ROLE;

	check_conninfo(conninfo, parameter);
	if (via != NULL)
		conninfo = conninfo_with_security_of(conninfo, via);
	conninfo = conninfo_with_default(conninfo, "dbname", get_database_name(MyDatabaseId));
	if (strcmp(GetConfigOption("ssl", false, false), "on") == 0)
		conninfo = conninfo_with_default(conninfo, "sslmode", "require");
	return conninfo_with_default(conninfo_with_default(conninfo, "user", role), "port", port);
}

/* ---- quorum.init() ---- */

static void
init(FunctionCallInfo fcinfo)
{
	char	   *node_name = TEXT_ARGUMENT(0);
	char	   *conninfo = complete(TEXT_ARGUMENT(1), "conninfo", NULL, GetConfigOption("port", false, false));
	char	   *password = TEXT_ARGUMENT(2);
	WritesMode	writes = writes_mode_of(TEXT_ARGUMENT(3));

	check_call(node_name, password, "quorum.init()", false);
	begin_first_node(node_name, conninfo);
	refuse_remains();
	peer_role_set_up(conninfo, password);
	check_leads_to_instance(conninfo, "this node", own_instance_id());

	/* The longest lease reaches followers in other regions, but would slow a primary's failover. */
	if (writes == WRITES_ANY && setting_is_unset("quorum.read_lease"))
		setting_store("quorum.read_lease", "500ms");
	settings_reload();

	create_first_node(node_name, conninfo, 0);
	if (writes != WRITES_ANY)
		set_writes(writes);
}

Datum
quorum_init(PG_FUNCTION_ARGS)
{
	return run_hidden(init, fcinfo, "quorum.init", 2);
}

/* ---- quorum.join() ---- */

static const char settings_query[] =
	"SELECT name, pg_catalog.current_setting(name), context = 'postmaster' FROM pg_catalog.pg_settings"
	" WHERE name LIKE 'quorum.%' AND name <> 'quorum.database' AND source IN ('configuration file', 'command line')";

/* This server keeps the settings that it has a value for, and those of its machine. */
static void
copy_settings(PeerConnection *member)
{
	PeerResult *settings = peer_query(member, settings_query, 0, NULL);

	for (int i = 0; i < settings->row_count; i++)
	{
		const char *name = settings->rows[i][0];
		const char *value = settings->rows[i][1];

		if (strncmp(name, "quorum.", strlen("quorum.")) != 0 || setting_belongs_to_machine(name) || !setting_is_unset(name))
			continue;
		if (settings->rows[i][2][0] != 't' || strcmp(name, "quorum.read_lease") == 0)
			setting_store(name, value);
		else if (strcmp(value, GetConfigOption(name, false, false)) != 0)
			ereport(WARNING,
					(errmsg("the cluster sets %s to \"%s\", and this server does not", name, value),
					 errhint("Set it with ALTER SYSTEM, and restart this server.")));
	}
	settings_reload();
}

static bool
wants_vote(const MemberState *learner)
{
	char	   *why_not;
	PeerConnection *peer = peer_connect(learner->conninfo, NULL, psprintf("node \"%s\"", learner->node_name), &why_not);

	if (peer == NULL)
		return false;

	/* Release 1.5 keeps the wish in a setting. */
	if (peer_query(peer, "SELECT pg_catalog.to_regproc('quorum.wants_vote')", 0, NULL)->rows[0][0] == NULL)
		return peer_query(peer, "SELECT WHERE pg_catalog.current_setting('quorumctl.wants_vote', true) = 'on'",
						  0, NULL)->row_count > 0;
	return peer_query(peer, "SELECT WHERE quorum.wants_vote()", 0, NULL)->row_count > 0;
}

Datum
quorum_wants_vote(PG_FUNCTION_ARGS)
{
	PG_RETURN_BOOL(identity_wants_vote());
}

/* The number in synchronous_standby_names.  A plain list means one standby, which any majority replaces. */
static const char standbys_query[] =
	"SELECT coalesce(pg_catalog.substring(pg_catalog.current_setting('synchronous_standby_names'),"
	" '(?i)^[[:space:]]*(?:any|first)?[[:space:]]*([0-9]+)[[:space:]]*[(]'), '0')";

/*
 * Two voters tolerate no failure, so the first node that joins remains a learner until there is a second.
 * And only a sole voter's commits wait for synchronous standbys, so a majority must be as many copies.
 */
static void
become_voter(const char *node_name, int standbys)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	Datum		names[QUORUM_MAX_MEMBERS] = {CStringGetTextDatum(node_name)};
	int			count = 1;

	shmem_get_status(status);
	if (status_member_by_name(status, node_name) != NULL && status_member_by_name(status, node_name)->is_voter)
		return;					/* a repeated quorum.replace_node() */
	for (const MemberState *member = status->members; member < &status->members[status->member_count]; member++)
		if (status->voter_count == 1 && !member->is_voter && member->node_id != shmem_node_id() && wants_vote(member))
			names[count++] = CStringGetTextDatum(member->node_name);
	if (status->voter_count == 1 && count == 1)
	{
		ereport(NOTICE,
				(errmsg("node \"%s\" will vote when a third node has joined", node_name),
				 errdetail("Two voters would tolerate no failure.")));
		return;
	}
	if (status->voter_count == 1 && (1 + count) / 2 + 1 <= standbys)
	{
		ereport(NOTICE,
				(errmsg("node \"%s\" will vote when more nodes have joined", node_name),
				 errdetail("Commits now wait for %d synchronous standbys. A majority of %d voters would be fewer copies.",
						   standbys, 1 + count)));
		return;
	}
	set_voters(names, count, true);
	shmem_get_status(status);
	ereport(NOTICE, (errmsg("node \"%s\" is one of %d voters", node_name, status->voter_count)));
}

/* The arguments with which quorum.join() and quorum.replace_node() begin. */
typedef struct JoinCall
{
	char	   *node_name;
	char	   *conninfo;
	char	   *via;
	char	   *password;
	bool		as_voter;
	List	   *checked_links;	/* see join_check_links() */
} JoinCall;

static JoinCall
join_call(FunctionCallInfo fcinfo)
{
	JoinCall	call = {.node_name = TEXT_ARGUMENT(0), .password = TEXT_ARGUMENT(3), .as_voter = PG_GETARG_BOOL(4)};

	call.via = complete(TEXT_ARGUMENT(2), "via", NULL, DEF_PGPORT_STR);
	call.conninfo = complete(TEXT_ARGUMENT(1), "conninfo", call.via, GetConfigOption("port", false, false));
	return call;
}

static void
ask_settings_ahead(PeerConnection *member, const void *argument)
{
	const JoinCall *call = argument;

	peer_send_ahead(member, settings_query, 0, NULL);
	join_check_links_ahead(member, call->node_name, call->conninfo);
}

/* Returns a connection to the member at `via`. */
static PeerConnection *
prepare_login(const JoinCall *call)
{
	/* First, so that a mistyped password or address changes nothing here. */
	PeerConnection *member = connect_to_member(call->password == NULL ? call->via :
											   conninfo_with_default(call->via, "password", call->password),
											   ask_settings_ahead, call);

	peer_keep(member, call->via);
	choose_database();
	peer_role_set_up(call->conninfo, call->password);
	peer_role_allow(call->conninfo, call->via);
	check_leads_to_instance(call->conninfo, "this node", own_instance_id());
	return member;
}

static void
prepare_join(JoinCall *call, PeerConnection *member)
{
	call->checked_links = join_check_links(member, call->node_name, call->conninfo, LINKS_WITH_PASSWORDS, NIL);
	copy_settings(member);
	peer_close(member);
}

static void
ask_members_ahead(PeerConnection *leader, const void *argument)
{
	const JoinCall *call = argument;

	peer_send_ahead(leader, standbys_query, 0, NULL);
	join_check_links_ahead(leader, call->node_name, call->conninfo);
}

static void
finish_join(const JoinCall *call)
{
	PeerConnection *leader = connect_to_leader(call->via, ask_members_ahead, call);
	int			standbys = atoi(peer_query(leader, standbys_query, 0, NULL)->rows[0][0]);

	/* Again, because another node may have joined at the same time. */
	(void) join_check_links(leader, call->node_name, call->conninfo, LINKS_WITH_PASSWORDS, call->checked_links);
	peer_close(leader);
	if (call->as_voter)
	{
		identity_note_wants_vote();
		become_voter(call->node_name, standbys);
	}
}

static void
join(FunctionCallInfo fcinfo)
{
	JoinCall	call = join_call(fcinfo);

	check_call(call.node_name, call.password, "quorum.join()", false);
	prepare_join(&call, prepare_login(&call));
	join_as_learner(call.node_name, call.conninfo, call.via, PG_GETARG_BOOL(5), call.checked_links);
	finish_join(&call);
}

Datum
quorum_join(PG_FUNCTION_ARGS)
{
	return run_hidden(join, fcinfo, "quorum.join", 3);
}

/* ---- quorum.replace_node() ---- */

static void
replace_node(FunctionCallInfo fcinfo)
{
	JoinCall	call = join_call(fcinfo);
	PeerConnection *leader;

	check_call(call.node_name, call.password, "quorum.replace_node()", true);
	physical_copy_refuse_recovery();
	predecessor_require_copy();
	peer_close(prepare_login(&call));
	require_workers();
	leader = await_leader(call.via);
	if (predecessor_is_replaced(leader, call.node_name, call.conninfo))
	{
		join_wait_until_in(strtou64(peer_query(leader, "SELECT coalesce(chosen_index, 0) FROM quorum.status",
											   0, NULL)->rows[0][0], NULL, 10));
		peer_close(leader);
	}
	else
	{
		predecessor_prepare(leader, call.node_name);
		prepare_join(&call, leader);
		join_as_successor(call.node_name, call.conninfo, call.via, call.checked_links);
	}
	finish_join(&call);
}

Datum
quorum_replace_node(PG_FUNCTION_ARGS)
{
	return run_hidden(replace_node, fcinfo, "quorum.replace_node", 3);
}

/* ---- quorum.set_peer_password() ---- */

static void
set_peer_password(FunctionCallInfo fcinfo)
{
	char	   *password = TEXT_ARGUMENT(0);
	char	   *role = TEXT_ARGUMENT(1);
	NodeStatus *status = palloc(sizeof(NodeStatus));
	NodeIdentity identity;
	const MemberState *self;
	const char *conninfo;

	check_password(password);
	require_membership(&identity);
	PreventInTransactionBlock(true, "quorum.set_peer_password()");
	shmem_get_status(status);
	self = status_member(status, identity.node_id);
	conninfo = self != NULL ? self->conninfo : identity.conninfo;
	if (role != NULL && role[0] != '\0')
		conninfo = conninfo_with_option(conninfo, "user", role);
	peer_role_set_password(conninfo_with_default(conninfo, "user", PEER_ROLE), password);
}

Datum
quorum_set_peer_password(PG_FUNCTION_ARGS)
{
	return run_hidden(set_peer_password, fcinfo, "quorum.set_peer_password", 1);
}
