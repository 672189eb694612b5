/*
 * logical_messages.c
 *	  Replicates the calls of pg_logical_emit_message(); see logical_messages.h.
 *
 * A transactional message is a change in the write set.  Any other is to survive a rollback, so it is
 * an entry of its own, at once.  Every node writes the message to its WAL as a marker, which cluster
 * slots show.  This node also writes the server's own record, which local slots show as ever.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "catalog/namespace.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "base/catalog/instance.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/config.h"
#include "base/node/log_format.h"
#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/hook_call.h"
#include "base/util/sql_functions.h"
#include "ipc/proposals/turn.h"
#include "log/markers/stream_operations.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/effects/local_effects.h"
#include "transaction/commit/logical_messages.h"
#include "transaction/sessions/may_write.h"
#include "transaction/sessions/writer.h"

PG_FUNCTION_INFO_V1(quorum_emit_message);

#define SERVER_FUNCTION "pg_logical_emit_message"

/* With the header of its entry, it must fit into one. */
#define MAX_SEPARATE_MESSAGE_BYTES (LOG_ENTRY_MAX_BYTES - 1024)

static bool
is_server_function(Oid function)
{
	return function == EMIT_TEXT_MESSAGE || function == EMIT_BINARY_MESSAGE;
}

static bool
messages_are_replicated(void)
{
	if (!quorum_cluster_slots || am_apply_worker || !in_home_database() || RecoveryInProgress())
		return false;

	/* Right after a start, a member does not know the format yet. */
	if (!node_has_started() && replicated_tables_exist())
		gate_check_may_write();
	return markers_in_write_sets();
}

/* ---- the function ---- */

static void
add_to_write_set(const Marker *message)
{
	StringInfoData operation;

	writer_check();
	initStringInfo(&operation);
	stream_put_message(&operation, message);
	capture_add_in_order(operation.data, operation.len);
	pfree(operation.data);
	marker_write(message);
}

/* Any node may do this.  A consumer sends its heartbeats to the node that it reads from. */
static void
propose_separately(const Marker *message)
{
	Size		size = strlen(message->prefix) + message->content_size;
	StringInfoData payload;

	if (size > MAX_SEPARATE_MESSAGE_BYTES)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("non-transactional message is too large to be replicated"),
				 errdetail("Prefix and content have %zu bytes, and the maximum is %d.", size,
						   MAX_SEPARATE_MESSAGE_BYTES),
				 errhint("Use a transactional message.")));
	initStringInfo(&payload);
	writeset_begin(&payload);
	stream_put_message(&payload, message);
	writeset_finish(&payload, turn_applied_index(), 0, 0, 0, 1);

	/* This does not wait for apply, which the locks of the caller's transaction could block. */
	(void) gate_propose_check(payload.data, payload.len);
	pfree(payload.data);
}

/* Has the arguments of PostgreSQL 17.  Older versions ignore the last one. */
Datum
quorum_emit_message(PG_FUNCTION_ARGS)
{
	Oid		   *types;
	int			type_count;
	Oid			original;

	(void) get_func_signature(fcinfo->flinfo->fn_oid, &types, &type_count);
	original = types[2] == TEXTOID ? EMIT_TEXT_MESSAGE : EMIT_BINARY_MESSAGE;
	if (!DatumGetBool(DirectFunctionCall2(has_function_privilege_id, ObjectIdGetDatum(original),
										  CStringGetTextDatum("EXECUTE"))))
		aclcheck_error(ACLCHECK_NO_PRIV, OBJECT_FUNCTION, SERVER_FUNCTION);
	if (messages_are_replicated())
	{
		bytea	   *content = PG_GETARG_BYTEA_PP(2);
		Marker		message = {.kind = MARKER_MESSAGE, .prefix = text_to_cstring(PG_GETARG_TEXT_PP(1)),
		.content = VARDATA_ANY(content), .content_size = VARSIZE_ANY_EXHDR(content)};

		if (PG_GETARG_BOOL(0))
			add_to_write_set(&message);
		else
			propose_separately(&message);
	}
	local_effects_note_function(original);
	return pg_logical_emit_message_bytea(fcinfo);
}

/* ---- the hooks ---- */

/* InvalidOid: the extension is not there, or older than 1.2. */
static Oid
own_function_for(Oid original)
{
	Oid			types[] = {BOOLOID, TEXTOID, original == EMIT_TEXT_MESSAGE ? TEXTOID : BYTEAOID, BOOLOID};

	return own_function_oid("emit_message", lengthof(types), types);
}

/* The planner adds the default of the last argument. */
Oid
logical_messages_replacement(Oid function)
{
	return quorum_cluster_slots && is_server_function(function) ? own_function_for(function) : InvalidOid;
}

bool
logical_messages_claims(Oid function)
{
	return quorum_cluster_slots &&
		(sql_function_may_call(function, SERVER_FUNCTION, EMIT_TEXT_MESSAGE) ||
		 sql_function_may_call(function, SERVER_FUNCTION, EMIT_BINARY_MESSAGE));
}

pg_attribute_hot void
logical_messages_note_function(Oid function)
{
	if (!is_server_function(function) || !messages_are_replicated())
		return;
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("cannot replicate this call of pg_logical_emit_message()"),
			 errdetail("With quorum.cluster_slots, the call must be part of a query."),
			 errhint("Call the function with SELECT, or from a PL/pgSQL function.")));
}
