/*
 * recovery_functions.c
 *	  Makes pg_is_in_recovery() and related functions answer as on a standby; see the header.
 *
 * The server has no hook for built-in functions, so each call is replaced before planning with
 *
 *		CASE WHEN current_setting('quorum.acts_as_standby') = 'on' THEN answer ELSE call END
 *
 * That needs no function of the extension, so it works in every database and with every version of
 * the extension.  The setting is computed whenever it is read, so a cached plan follows a switchover.
 * Expressions that the server evaluates without planning a query, such as the arguments of CALL, keep
 * the original call.
 *
 * Process: client backends and their parallel workers.  Locks: QuorumShmem->lock, briefly.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "access/xlogrecovery.h"
#include "catalog/namespace.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_type.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "tcop/tcopprot.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/timestamp.h"

#include "base/node/config.h"
#include "base/node/identity.h"
#include "base/node/shmem.h"
#include "base/util/fixed_settings.h"
#include "base/util/sql_functions.h"
#include "transaction/sessions/recovery_functions.h"
#include "transaction/sessions/report_standby.h"
#include "transaction/sessions/writer.h"

#define STATE_SETTING "quorum.acts_as_standby"
#define LAG_SETTING "quorum.standby_lag"

static const struct
{
	Oid			oid;
	const char *name;
}			functions[] = {
	{F_PG_IS_IN_RECOVERY, "pg_is_in_recovery"},
	{F_PG_LAST_WAL_RECEIVE_LSN, "pg_last_wal_receive_lsn"},
	{F_PG_LAST_WAL_REPLAY_LSN, "pg_last_wal_replay_lsn"},
	{F_PG_LAST_XACT_REPLAY_TIMESTAMP, "pg_last_xact_replay_timestamp"},
	{F_PG_IS_WAL_REPLAY_PAUSED, "pg_is_wal_replay_paused"},
	{F_PG_GET_WAL_REPLAY_PAUSE_STATE, "pg_get_wal_replay_pause_state"}
};

/*
 * These programs, by the start of their application_name, work with this server's own WAL and files.
 * On a standby, pg_dump would omit the rows of unlogged tables, and pgBackRest would look for a primary.
 */
static const char *const exempt_programs[] = {
	"pg_dump", "pgBackRest", "barman", "quorumctl", INTERNAL_APPLICATION_PREFIX
};

/* ---- at run time ---- */

static bool
client_is_exempt(void)
{
	for (int i = 0; i < lengthof(exempt_programs); i++)
		if (strncmp(application_name, exempt_programs[i], strlen(exempt_programs[i])) == 0)
			return true;

	/*
	 * PGAPPNAME gives pg_dump another name, and must not make a dump lose rows silently.  So pg_dump
	 * is also recognized by its first two statements: it empties search_path, and then sends this.
	 */
	return namespace_search_path[0] == '\0' && debug_query_string != NULL &&
		strcmp(debug_query_string, "SELECT pg_catalog.pg_is_in_recovery()") == 0;
}

/* Whoever restores a backup waits for pg_is_in_recovery() to turn false. */
static bool
is_restored_copy(void)
{
	return GetXLogReplayRecPtr(NULL) != InvalidXLogRecPtr && !identity_exists() &&
		!former_member_reports_standby();
}

static const char *
show_state(void)
{
	return quorum_report_recovery && writer_reports_standby() && !RecoveryInProgress() &&
		!client_is_exempt() && !is_restored_copy() ? "on" : "off";
}

/* In seconds: the age of the oldest commit that this node lacks, or may lack because it is cut off. */
static const char *
show_lag(void)
{
	static char seconds[32];
	int64		lag_ms = 0;

	if (QuorumShmem == NULL)
		return "0";
	LWLockAcquire(QuorumShmem->lock, LW_SHARED);
	for (int i = 0; i < QuorumShmem->status.member_count; i++)
		if (QuorumShmem->status.members[i].node_id == QuorumShmem->identity.node_id)
			lag_ms = Max(QuorumShmem->status.members[i].lag_ms, 0);
	if (!QuorumShmem->status.has_quorum)
	{
		/* Only a running consensus worker notes the loss of the quorum. */
		TimestampTz since = QuorumShmem->no_quorum_since != 0 ? QuorumShmem->no_quorum_since :
			Max(QuorumShmem->consensus_seen_at, PgStartTime);

		lag_ms = Max(lag_ms, (GetCurrentTimestamp() - since) / 1000);
	}
	LWLockRelease(QuorumShmem->lock);
	snprintf(seconds, sizeof(seconds), "%.3f", lag_ms / 1000.0);
	return seconds;
}

/* ---- planning ---- */

static Expr *
make_text(const char *value)
{
	return (Expr *) makeConst(TEXTOID, -1, DEFAULT_COLLATION_OID, -1, CStringGetTextDatum(value),
							  false, false);
}

static Expr *
make_call(Oid function, Oid type, List *arguments)
{
	return (Expr *) makeFuncExpr(function, type, arguments,
								 type == TEXTOID ? DEFAULT_COLLATION_OID : InvalidOid,
								 C_COLLATION_OID, COERCE_EXPLICIT_CALL);
}

static Expr *
make_lag(Oid type)
{
	CoerceViaIO *cast = makeNode(CoerceViaIO);

	cast->arg = make_call(F_CURRENT_SETTING_TEXT, TEXTOID, list_make1(make_text(LAG_SETTING)));
	cast->resulttype = type;
	cast->coerceformat = COERCE_EXPLICIT_CAST;
	cast->location = -1;
	return (Expr *) cast;
}

/*
 * A follower has no position in the leader's WAL, and a monitor that subtracted one in its own would
 * invent a lag.  So the positions are NULL, except for pg_last_wal_receive_lsn() inside CASE.  Debezium
 * and monitors of slots choose between that and pg_current_wal_lsn() to find the end of the server's own
 * WAL, and monitors of the lag in seconds take a NULL there for no lag.
 */
static Expr *
answer_of_standby(Oid function, bool is_in_case)
{
	switch (function)
	{
		case F_PG_IS_IN_RECOVERY:
			return (Expr *) makeBoolConst(true, false);
		case F_PG_IS_WAL_REPLAY_PAUSED:
			return (Expr *) makeBoolConst(false, false);
		case F_PG_GET_WAL_REPLAY_PAUSE_STATE:
			return make_text("not paused");
		case F_PG_LAST_XACT_REPLAY_TIMESTAMP:
			return make_call(F_TIMESTAMPTZ_MI_INTERVAL, TIMESTAMPTZOID,
							 list_make2(make_call(F_NOW, TIMESTAMPTZOID, NIL), make_lag(INTERVALOID)));
		default:
			if (function == F_PG_LAST_WAL_RECEIVE_LSN && is_in_case)
				return make_call(F_PG_CURRENT_WAL_LSN, PG_LSNOID, NIL);
			Assert(get_func_rettype(function) == PG_LSNOID);
			return (Expr *) makeNullConst(PG_LSNOID, -1, InvalidOid);
	}
}

static Node *
wrap_call(FuncExpr *call, bool is_in_case)
{
	Expr	   *state = make_call(F_CURRENT_SETTING_TEXT, TEXTOID, list_make1(make_text(STATE_SETTING)));
	CaseWhen   *when = makeNode(CaseWhen);
	CaseExpr   *result = makeNode(CaseExpr);

	when->expr = make_call(F_TEXTEQ, BOOLOID, list_make2(state, make_text("on")));
	when->result = answer_of_standby(call->funcid, is_in_case);
	when->location = -1;
	result->casetype = call->funcresulttype;
	result->casecollid = call->funccollid;
	result->args = list_make1(when);
	result->defresult = (Expr *) call;
	result->location = call->location;
	return (Node *) result;
}

static bool
is_call(const Node *node)
{
	for (int i = 0; IsA(node, FuncExpr) && i < lengthof(functions); i++)
		if (((const FuncExpr *) node)->funcid == functions[i].oid)
			return true;
	return false;
}

pg_attribute_hot static bool
contains_call(Node *node, void *context)
{
	if (node == NULL)
		return false;
	if (IsA(node, Query))
		return query_tree_walker((Query *) node, contains_call, context, 0);
	return is_call(node) || expression_tree_walker(node, contains_call, context);
}

/* outer_case is the CASE that contains the node, or NULL. */
static Node *
wrap_calls(Node *node, void *outer_case)
{
	if (node == NULL)
		return NULL;
	if (IsA(node, Query))
		return (Node *) query_tree_mutator((Query *) node, wrap_calls, outer_case, 0);
	if (is_call(node))
		return wrap_call((FuncExpr *) node, outer_case != NULL);
	return expression_tree_mutator(node, wrap_calls, IsA(node, CaseExpr) ? node : outer_case);
}

pg_attribute_hot Query *
recovery_functions_before_planning(Query *query)
{
	if (!quorum_report_recovery || !contains_call((Node *) query, NULL))
		return query;
	return (Query *) wrap_calls((Node *) query, NULL);
}

bool
recovery_functions_claims(Oid function)
{
	for (int i = 0; quorum_report_recovery && i < lengthof(functions); i++)
		if (sql_function_may_call(function, functions[i].name, functions[i].oid))
			return true;
	return false;
}

void
recovery_functions_init(void)
{
	static bool unused = false;
	static double unused_lag = 0;

	DefineCustomBoolVariable(STATE_SETTING,
							 "Shows whether quorum.report_recovery changes this session's answers.",
							 NULL,
							 &unused, false,
							 PGC_INTERNAL, GUC_NO_SHOW_ALL | GUC_NOT_IN_SAMPLE | GUC_DISALLOW_IN_FILE,
							 NULL, NULL, show_state);
	DefineCustomRealVariable(LAG_SETTING,
							 "Shows the lag in seconds that quorum.report_recovery reports.",
							 NULL,
							 &unused_lag, 0, 0, 0,
							 PGC_INTERNAL, GUC_NO_SHOW_ALL | GUC_NOT_IN_SAMPLE | GUC_DISALLOW_IN_FILE,
							 NULL, NULL, show_lag);
}
