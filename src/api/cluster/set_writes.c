/*
 * set_writes.c
 *	  quorum.set_writes(), and the functions for clients, poolers and health checks: is_writer(),
 *	  is_ready() and connection_string().
 *
 * Runs in client backends.  The write mode is part of the cluster's configuration, so the leader
 * proposes the change, whichever node is called.  The health checks must never wait.
 *
 * Locks: see membership.c; QuorumShmem->lock briefly.
 */
#include "postgres.h"

#include "commands/dbcommands.h"
#include "fmgr.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/timestamp.h"

#include "api/cluster/leadership.h"
#include "api/cluster/membership.h"
#include "api/cluster/set_writes.h"
#include "base/catalog/instance.h"
#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/util/conninfo.h"
#include "base/util/wait.h"
#include "ipc/flow/flow_control.h"
#include "ipc/proposals/leader_term.h"
#include "ipc/proposals/turn.h"
#include "transaction/capture/capture.h"
#include "transaction/remote/node_check.h"
#include "transaction/remote/peer_address.h"
#include "transaction/sessions/may_write.h"
#include "transaction/sessions/writer.h"

#define CHANGE_TIMEOUT_MS 20000
#define ASK_AGAIN_MS 500
#define STATUS_INTERVAL_MS 20
#define CHANGE_GOES_ON "the change of write mode was requested and may still take place"

PG_FUNCTION_INFO_V1(quorum_set_writes);
PG_FUNCTION_INFO_V1(quorum_request_writes);
PG_FUNCTION_INFO_V1(quorum_is_writer);
PG_FUNCTION_INFO_V1(quorum_is_ready);
PG_FUNCTION_INFO_V1(quorum_connection_string);

/* ---- changing the write mode ---- */

WritesMode
writes_mode_of(const char *text)
{
	if (strcmp(text, "any") == 0)
		return WRITES_ANY;
	if (strcmp(text, "leader") == 0)
		return WRITES_LEADER;
	ereport(ERROR,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
			 errmsg("invalid write mode \"%s\"", text),
			 errhint("Use \"leader\" for single-primary mode or \"any\" for multi-primary mode.")));
}

const char *
writes_mode_name(WritesMode writes)
{
	return writes == WRITES_LEADER ? "leader" : "any";
}

/* Its DDL locks rely on the lock group of the one apply worker, which is in the home database. */
void
set_writes_check_mode(WritesMode writes)
{
	if (writes == WRITES_ANY && instance_is_replicated())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("multi-primary mode is not supported while the whole instance is replicated"),
				 errhint("Keep the write mode \"leader\".")));
}

static void
request_writes_here(uint32 writes)
{
	MemberChange change = {.kind = MEMBER_SET_WRITES, .writes = (WritesMode) writes};

	set_writes_check_mode(change.writes);
	require_leadership();
	gate_check_may_write();
	(void) gate_propose_member_change(&change);
}

Datum
quorum_request_writes(PG_FUNCTION_ARGS)
{
	require_started_member();
	if (PG_GETARG_INT32(0) != WRITES_ANY && PG_GETARG_INT32(0) != WRITES_LEADER)
		ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE),
						errmsg("invalid write mode: %d", PG_GETARG_INT32(0))));
	request_writes_here((uint32) PG_GETARG_INT32(0));
	PG_RETURN_VOID();
}

/* Is the mode in effect on this node?  Single-primary mode also needs an established primary. */
static bool
is_in_force(WritesMode writes)
{
	return pg_atomic_read_u32(&LeaderTermShmem->writes) == (uint32) writes &&
		(writes == WRITES_ANY || pg_atomic_read_u32(&LeaderTermShmem->is_settled) != 0);
}

void
set_writes(WritesMode writes)
{
	Deadline	deadline = deadline_in_ms(CHANGE_TIMEOUT_MS);
	Deadline	next_request = 0;
	ErrorData  *why_not = NULL;

	while (!is_in_force(writes))
	{
		if (deadline_has_passed(deadline))
		{
			if (why_not != NULL)
				ReThrowError(why_not);
			ereport(ERROR,
					(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
					 errmsg("the change is not in force on this node within %d seconds", CHANGE_TIMEOUT_MS / 1000),
					 errhint("Check quorum.status, and call the function again if the change has not taken effect.")));
		}
		if (deadline_has_passed(next_request) && pg_atomic_read_u32(&LeaderTermShmem->writes) != (uint32) writes)
		{
			(void) leader_try(request_writes_here, "SELECT quorum.request_writes($1)", (uint32) writes, &why_not);
			next_request = deadline_in_ms(ASK_AGAIN_MS);
			continue;
		}
		wait_for_change(STATUS_INTERVAL_MS, CHANGE_GOES_ON);
	}
}

Datum
quorum_set_writes(PG_FUNCTION_ARGS)
{
	WritesMode	writes = writes_mode_of(text_to_cstring(PG_GETARG_TEXT_PP(0)));
	NodeIdentity identity;

	require_membership(&identity);
	set_writes_check_mode(writes);
	gate_check_may_write();
	writer_outlive_change();
	set_writes(writes);
	PG_RETURN_VOID();
}

/* ---- health ---- */

Datum
quorum_is_writer(PG_FUNCTION_ARGS)
{
	if (QuorumShmem == NULL)
		PG_RETURN_BOOL(false);
	PG_RETURN_BOOL(pg_atomic_read_u32(&QuorumShmem->may_write) != 0 &&
				   pg_atomic_read_u32(&QuorumShmem->quarantined_tables) == 0 &&
				   (pg_atomic_read_u32(&LeaderTermShmem->writes) != WRITES_LEADER ||
					pg_atomic_read_u64(&LeaderTermShmem->held_index) != NO_LEADER_TERM));
}

Datum
quorum_is_ready(PG_FUNCTION_ARGS)
{
	NodeStatus *status;

	if (QuorumShmem == NULL)
		PG_RETURN_BOOL(false);
	status = palloc(sizeof(NodeStatus));
	shmem_get_status(status);
	PG_RETURN_BOOL(status->has_quorum && !shmem_is_witness() && turn_is_initialised() &&
				   !turn_is_suspended() && flow_control_node_is_current() &&
				   pg_atomic_read_u64(&QuorumShmem->snapshot_needed) == 0 &&
				   pg_atomic_read_u32(&QuorumShmem->apply_failed) == 0 &&
				   pg_atomic_read_u32(&QuorumShmem->removed) == 0 &&
				   pg_atomic_read_u32(&QuorumShmem->quarantined_tables) == 0);
}

/* ---- how to connect ---- */

/* Witnesses have no tables, so clients must not connect to them. */
static void
leave_witnesses_out(NodeStatus *status)
{
	int			kept = 0;

	for (int i = 0; i < status->member_count; i++)
		if (!status->members[i].is_witness)
			status->members[kept++] = status->members[i];
	status->member_count = kept;
}

/* Escapes for a libpq connection string. */
static char *
database_as_value(void)
{
	StringInfoData text;

	initStringInfo(&text);
	for (const char *c = get_database_name(MyDatabaseId); *c != '\0'; c++)
	{
		if (strchr("\\' \t\n\r\f\v", *c) != NULL)
			appendStringInfoChar(&text, '\\');
		appendStringInfoChar(&text, *c);
	}
	return text.data;
}

static char *
database_in_url(void)
{
	StringInfoData text;

	initStringInfo(&text);
	for (const char *c = get_database_name(MyDatabaseId); *c != '\0'; c++)
		appendStringInfo(&text, strchr(" #%&+/?", *c) != NULL ? "%%%02X" : "%c", *c);
	return text.data;
}

static char *
libpq_string(const NodeStatus *status)
{
	StringInfoData hosts;
	StringInfoData ports;
	ListCell   *cell;

	initStringInfo(&hosts);
	initStringInfo(&ports);
	foreach(cell, member_addresses(status))
	{
		int			i = foreach_current_index(cell);
		char	   *host;
		char	   *port;

		conninfo_address_as_values(lfirst(cell), &host, &port);
		appendStringInfo(&hosts, "%s%s", i > 0 ? "," : "", host);
		appendStringInfo(&ports, "%s%s", i > 0 ? "," : "", port);
	}
	return psprintf("host=%s port=%s dbname=%s target_session_attrs=read-write connect_timeout=2 "
					"tcp_user_timeout=2000 keepalives_idle=2 keepalives_interval=1",
					hosts.data, ports.data, database_as_value());
}

static char *
jdbc_string(const NodeStatus *status)
{
	StringInfoData text;
	ListCell   *cell;

	initStringInfo(&text);
	appendStringInfoString(&text, "jdbc:postgresql://");
	foreach(cell, member_addresses(status))
	{
		int			i = foreach_current_index(cell);
		char	   *host;
		char	   *port;

		conninfo_address_as_values(lfirst(cell), &host, &port);
		appendStringInfo(&text, strchr(host, ':') != NULL ? "%s[%s]:%s" : "%s%s:%s", i > 0 ? "," : "", host, port);
	}
	appendStringInfo(&text, "/%s?targetServerType=primary&hostRecheckSeconds=0&connectTimeout=2",
					 database_in_url());
	return text.data;
}

Datum
quorum_connection_string(PG_FUNCTION_ARGS)
{
	char	   *format = text_to_cstring(PG_GETARG_TEXT_PP(0));
	NodeStatus *status = palloc(sizeof(NodeStatus));
	NodeIdentity identity;

	require_membership(&identity);
	shmem_get_status(status);
	leave_witnesses_out(status);
	if (strcmp(format, "libpq") == 0)
		PG_RETURN_TEXT_P(cstring_to_text(libpq_string(status)));
	if (strcmp(format, "jdbc") == 0)
		PG_RETURN_TEXT_P(cstring_to_text(jdbc_string(status)));
	ereport(ERROR,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
			 errmsg("unrecognized connection string format \"%s\"", format),
			 errhint("Valid formats are \"libpq\" and \"jdbc\".")));
}
