/*
 * config_change.c
 *	  quorum.set_server_setting() and quorum.set_login_rule(); see stored_config.h.
 *
 * The caller's node has all reachable data nodes check the change, and then stores it, or asks the
 * leader to.  It can ask only as the peer role, which must not gain this right.  So the superuser's
 * session holds a lock on the hash of its request, of a kind that SQL cannot take, and the leader
 * looks for that lock.
 *
 * Process: client backends.  Locks: that one, and SHARE ROW EXCLUSIVE on the table at its first use.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "utils/builtins.h"
#include "utils/formatting.h"
#include "utils/guc.h"
#include "utils/json.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/service_tables.h"
#include "base/catalog/unfinished_copy.h"
#include "base/node/log_format.h"
#include "base/util/internal_query.h"
#include "base/util/random_number.h"
#include "base/util/run_sql.h"
#include "ipc/apply/rows_to_keep.h"
#include "ipc/status/config_digest.h"
#include "replica/config/stored_config.h"
#include "transaction/reads/read_barrier.h"
#include "transaction/remote/held_peers.h"
#include "transaction/remote/leader_request.h"
#include "transaction/remote/node_check.h"
#include "transaction/sessions/may_write.h"

#define REQUEST_LOCK_KIND 20803	/* pg_locks.objsubid; SQL's advisory locks have 1 or 2 */
#define CONNECT_TIMEOUT_MS 5000

PG_FUNCTION_INFO_V1(quorum_check_config);
PG_FUNCTION_INFO_V1(quorum_request_config);
PG_FUNCTION_INFO_V1(quorum_set_login_rule);
PG_FUNCTION_INFO_V1(quorum_set_server_setting);

static char *
text_argument(FunctionCallInfo fcinfo, int number)
{
	return PG_ARGISNULL(number) ? NULL : text_to_cstring(PG_GETARG_TEXT_PP(number));
}

/* A request is a row of quorum.config_item as JSON.  It is a parameter, since it may be a secret. */
static SqlResult
query_with(const char *sql, const char *request)
{
	return sql_execute(sql, (SqlOptions) {.flags = SQL_AS_SUPERUSER, .parameters = {TEXT_PARAMETER(request)}});
}

/* The lock's key: two numbers, as text. */
static SqlResult
hash_of(const char *request)
{
	return query_with("SELECT ('x' || substr(h, 1, 8))::bit(32)::int8, ('x' || substr(h, 9, 8))::bit(32)::int8"
					  " FROM encode(sha256(convert_to($1, getdatabaseencoding())), 'hex') AS h", request);
}

static void
require_whole_database(void)
{
	if (!database_is_replicated())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the cluster stores its configuration only while the whole database is replicated"),
				 errdetail("Stored settings and login rules let each member control the others."),
				 errhint("Use quorumctl config or ALTER SYSTEM, or call quorum.replicate_database().")));
}

/* Returns false on a witness, which has nothing to check. */
static bool
check_here(const char *kind, const char *name, const char *value)
{
	ConfigItem	changed = {name, value};
	NodeIdentity identity;
	uint64		read_index;

	if (kind == NULL || name == NULL)
		ereport(ERROR, (errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED), errmsg("the name must not be null")));
	shmem_get_identity(&identity);
	if (identity.is_witness)
		return false;
	require_whole_database();
	if (strcmp(kind, CONFIG_SETTING) != 0)
	{
		login_rules_check(&changed);
		return true;
	}
	check_stored_setting(&changed);

	/*
	 * The value may depend on a change that was stored a moment ago, so catch up before refusing it.
	 * Waiting in every case would let a node whose apply has stopped block the change that cures it.
	 */
	if (!check_next_start(&changed, stored_config_unwritten(), DEBUG1))
	{
		(void) read_wait_for_quorum(READ_ACKNOWLEDGED, &read_index);
		(void) check_next_start(&changed, stored_config_unwritten(), ERROR);
	}
	return true;
}

static void
name_node(void *node_name)
{
	errcontext("while node \"%s\" checked the change", (const char *) node_name);
}

static void
check_there(const MemberState *member, const char *const *change)
{
	ErrorContextCallback context = {error_context_stack, name_node, (void *) member->node_name};
	PeerConnection *peer;
	char	   *why_not = pstrdup(MEMBER_IS_SILENT);

	if (!member_is_worth_dialing(member) ||
		peer_try_connect(member->conninfo, psprintf("node \"%s\"", member->node_name),
						 CONNECT_TIMEOUT_MS, &peer, &why_not) != LOGIN_WORKS)
	{
		ereport(NOTICE,
				(errmsg("node \"%s\" will check the change when it receives it", member->node_name),
				 errdetail_internal("%s", why_not)));
		return;
	}
	error_context_stack = &context;
	(void) peer_query(peer, "SELECT quorum.check_config($1, $2, $3)", 3, change);
	error_context_stack = context.previous;
	peer_close(peer);
}

static void
store(const char *request)
{
	require_whole_database();
	stored_config_check_owner();
	if (!service_table_is_replicated(SERVICE_CONFIG))
		LockRelationOid(service_table_relid(SERVICE_CONFIG), ShareRowExclusiveLock);
	if (!service_table_is_replicated(SERVICE_CONFIG))
	{
		int			level = NewGUCNestLevel();

		(void) set_config_option("client_min_messages", "warning", PGC_USERSET, PGC_S_SESSION,
								 GUC_ACTION_SAVE, true, 0, false);
		(void) query_with("SELECT quorum.replicate($1::regclass)", "quorum.config_item");
		AtEOXact_GUC(true, level);
	}
	(void) query_with("INSERT INTO quorum.config_item SELECT kind, name, value, change_id, now()"
					  " FROM json_populate_record(NULL::quorum.config_item, $1::json)"
					  " ON CONFLICT (kind, name) DO UPDATE SET value = excluded.value,"
					  "   change_id = excluded.change_id, changed_at = excluded.changed_at", request);
}

static void
refuse_as_new_leader(const void *argument)
{
	gate_report_no_writes();
}

static void
store_on_leader(const char *request)
{
	SqlResult	hash = hash_of(request);
	LeaderRequest call = {refuse_as_new_leader, NULL, "SELECT quorum.request_config($1)", request};
	ErrorData  *why_not;
	LOCKTAG		tag;

	SET_LOCKTAG_ADVISORY(tag, MyDatabaseId, (uint32) sql_number(&hash, 0, 0),
						 (uint32) sql_number(&hash, 0, 1), REQUEST_LOCK_KIND);
	(void) LockAcquire(&tag, ShareLock, false, false);
	if (!leader_try_request(&call, &why_not))
		ReThrowError(why_not);
	(void) LockRelease(&tag, ShareLock, false);
}

static void
refuse_caller(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
			 errmsg("only a superuser may change the cluster's configuration"),
			 errdetail("Settings and login rules give control of every node.")));
}

static int64
change(const char *kind, const char *name, const char *value)
{
	const char *const parameters[] = {kind, name, value};
	NodeIdentity identity;
	StringInfoData request;
	ListCell   *cell;
	int64		id;

	if (!superuser())
		refuse_caller();
	require_membership(&identity);
	require_started_node();
	(void) check_here(kind, name, value);
	foreach(cell, other_data_nodes())
		check_there(((PeerCall *) lfirst(cell))->member, parameters);

	id = (int64) (random_number() & PG_INT64_MAX);
	initStringInfo(&request);
	appendStringInfo(&request, "{\"node\": %u, \"kind\": \"%s\", \"change_id\": " INT64_FORMAT ", \"name\": ",
					 identity.node_id, kind, id);
	escape_json(&request, name);
	if (value != NULL)
	{
		appendStringInfoString(&request, ", \"value\": ");
		escape_json(&request, value);
	}
	appendStringInfoChar(&request, '}');
	if (sql_execute("SELECT WHERE quorum.is_writer()", (SqlOptions) {.flags = SQL_AS_SUPERUSER}).row_count > 0)
		store(request.data);
	else
		store_on_leader(request.data);
	return id;
}

Datum
quorum_set_server_setting(PG_FUNCTION_ARGS)
{
	char	   *name = text_argument(fcinfo, 0);

	PG_RETURN_INT64(change(CONFIG_SETTING, name != NULL ? asc_tolower(name, strlen(name)) : NULL,
						   text_argument(fcinfo, 1)));
}

Datum
quorum_set_login_rule(PG_FUNCTION_ARGS)
{
	PG_RETURN_INT64(change(CONFIG_LOGIN_RULE, text_argument(fcinfo, 0), text_argument(fcinfo, 1)));
}

Datum
quorum_check_config(PG_FUNCTION_ARGS)
{
	require_shared_state();

	/* Like a node that is down, one that still waits for its copy checks the change when it gets it. */
	if (shmem_node_id() == 0 || rows_to_keep_pending() || copy_is_unfinished())
		PG_RETURN_BOOL(false);
	PG_RETURN_BOOL(check_here(text_argument(fcinfo, 0), text_argument(fcinfo, 1), text_argument(fcinfo, 2)));
}

Datum
quorum_request_config(PG_FUNCTION_ARGS)
{
	char	   *request = text_argument(fcinfo, 0);
	NodeStatus *status = palloc(sizeof(NodeStatus));
	SqlResult	node = query_with("SELECT ($1::json->>'node')::int", request);
	SqlResult	hash = hash_of(request);
	const char *const key[] = {sql_text(&hash, 0, 0), sql_text(&hash, 0, 1)};
	const MemberState *origin;
	PeerConnection *peer;

	require_shared_state();
	shmem_get_status(status);
	origin = status_member(status, (uint32) sql_number(&node, 0, 0));
	if (origin == NULL)
		refuse_caller();
	peer = peer_connect(origin->conninfo, NULL, psprintf("node \"%s\"", origin->node_name), NULL);
	if (peer_query(peer, "SELECT FROM pg_catalog.pg_locks WHERE locktype = 'advisory' AND classid = $1"
				   " AND objid = $2 AND objsubid = " CppAsString2(REQUEST_LOCK_KIND), 2, key)->row_count == 0)
		refuse_caller();
	peer_close(peer);
	store(request);
	PG_RETURN_VOID();
}
