/*
 * xact_status.c
 *	  Takes the place of pg_xact_status() and txid_status(); see the header.
 *
 * Must never answer "committed" or "aborted" unless that is the outcome in the cluster.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "fmgr.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/plancache.h"
#include "utils/syscache.h"
#include "utils/xid8.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/util/atomic_max.h"
#include "base/util/sql_functions.h"
#include "ipc/proposals/abandoned_commits.h"
#include "ipc/proposals/leader_term.h"
#include "ipc/proposals/turn.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/effects/xid_floor.h"
#include "transaction/capture/effects/xid_skip.h"
#include "transaction/capture/rows/written_tables.h"
#include "transaction/commit/xact_status.h"
#include "transaction/sessions/writer.h"

PG_FUNCTION_INFO_V1(quorum_xact_status);

/*
 * The other nodes skip XID_MARGIN past an entry's ID, and half of that counts as reserved.  The rest is
 * for IDs that are assigned between the start of a statement and its call of the function.
 */
#define RESERVATION (XID_MARGIN / 2)

/* IDs below this are reserved. */
static pg_atomic_uint64 *reserved_below = NULL;

static void
initialize_shared(void)
{
	pg_atomic_init_u64(reserved_below, 0);
}

const SharedArea xact_status_area = {
	.name = "pg_quorum reserved transaction IDs",
	.pointer = &reserved_below,
	.size = sizeof(pg_atomic_uint64),
	.initialize = initialize_shared
};

/* Do all nodes keep their IDs above those of the primary, and is this node the primary? */
static bool
ids_are_unique(void)
{
	return quorum_sync_transaction_ids && writer_is_single_primary() && in_quorum_database() &&
		database_capture_is_complete();
}

static bool
database_has_replicated_data(void)
{
	return in_quorum_database() && (replicated_tables_exist() || replicated_schemas_exist());
}

/* ---- showing an ID ---- */

static bool
shows_own_id(Oid function)
{
	return function == F_PG_CURRENT_XACT_ID || function == F_PG_CURRENT_XACT_ID_IF_ASSIGNED ||
		function == F_TXID_CURRENT || function == F_TXID_CURRENT_IF_ASSIGNED;
}

/* The entry is not the transaction's own, so the client must not get a token that resolves to it. */
static void
report_as_rollback(void *argument)
{
	if (geterrcode() != ERRCODE_TRANSACTION_RESOLUTION_UNKNOWN)
		return;
	errcode(ERRCODE_T_R_SERIALIZATION_FAILURE);
	errmsg("could not reserve transaction IDs");
	errdetail("The wait for the quorum was interrupted, and the transaction has not committed.");
	errhint("Retry the transaction.");
}

/*
 * The transaction may never reach the log, and the next primary must not use its ID again even so.
 * This costs one entry for every RESERVATION IDs.
 */
static void
reserve_ids(void)
{
	uint64		next = xid_next();
	ErrorContextCallback callback = {.previous = error_context_stack, .callback = report_as_rollback};
	StringInfoData payload;
	uint32		count;

	if (next < pg_atomic_read_u64(reserved_below) || !ids_are_unique())
		return;
	initStringInfo(&payload);
	writeset_begin(&payload);
	count = xid_floor_put(&payload);
	writeset_finish(&payload, turn_applied_index(), 0, 0, 0, count);
	error_context_stack = &callback;
	(void) gate_propose_check(payload.data, payload.len);
	error_context_stack = callback.previous;
	pfree(payload.data);

	/* The entry is of use only if it precedes the next leader term. */
	if (count == 0 || pg_atomic_read_u64(&LeaderTermShmem->opened_index) != writer_term())
		writer_report_change();
	atomic_raise_u64(reserved_below, next + RESERVATION);
}

/* ---- the function ---- */

static bool
is_true_in_cluster(uint64 xid, const char *status)
{
	if (xid < FirstNormalTransactionId || !database_has_replicated_data())
		return true;
	if (strcmp(status, "in progress") == 0 && TransactionIdIsCurrentTransactionId((TransactionId) xid))
		return true;
	if (!ids_are_unique() || xid < xid_floor_first_own())
		return false;

	/* A backend notes that it abandons its commit before it aborts, and the status was read first. */
	return strcmp(status, "aborted") != 0 || xid > abandoned_commit_last_xid();
}

/* The argument is an xid8 or a bigint, which are passed alike. */
Datum
quorum_xact_status(PG_FUNCTION_ARGS)
{
	Oid		   *types;
	int			type_count;
	Oid			original;
	Datum		status;

	(void) get_func_signature(fcinfo->flinfo->fn_oid, &types, &type_count);
	original = types[0] == XID8OID ? F_PG_XACT_STATUS : F_TXID_STATUS;
	if (!DatumGetBool(DirectFunctionCall2(has_function_privilege_id, ObjectIdGetDatum(original),
										  CStringGetTextDatum("EXECUTE"))))
		aclcheck_error(ACLCHECK_NO_PRIV, OBJECT_FUNCTION, get_func_name(original));
	status = pg_xact_status(fcinfo);
	if (fcinfo->isnull ||
		!is_true_in_cluster(U64FromFullTransactionId(PG_GETARG_FULLTRANSACTIONID(0)),
							TextDatumGetCString(status)))
		PG_RETURN_NULL();
	return status;
}

/* ---- the hooks ---- */

static bool
is_server_function(Oid function)
{
	return function == F_PG_XACT_STATUS || function == F_TXID_STATUS;
}

/* InvalidOid: the extension is not there, or older than 1.3. */
static Oid
own_function_for(Oid original)
{
	Oid			type = original == F_PG_XACT_STATUS ? XID8OID : INT8OID;

	return in_quorum_database() ? own_function_oid("xact_status", 1, &type) : InvalidOid;
}

Oid
xact_status_replacement(Oid function)
{
	return is_server_function(function) ? own_function_for(function) : InvalidOid;
}

bool
xact_status_claims(Oid function)
{
	return sql_function_may_call(function, "xact_status", F_PG_XACT_STATUS) ||
		sql_function_may_call(function, "txid_status", F_TXID_STATUS);
}

pg_attribute_hot void
xact_status_note_function(Oid function)
{
	if (shows_own_id(function))
		reserve_ids();
	if (!is_server_function(function) || !OidIsValid(own_function_for(function)) ||
		!database_has_replicated_data())
		return;
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("cannot call %s() here in a database with replicated tables", get_func_name(function)),
			 errdetail("Outside of a query, the function could report the status of another transaction."),
			 errhint("Call the function with SELECT, or from a PL/pgSQL function.")));
}
