/*
 * membership.c
 *	  quorum.create_cluster(), and what it shares with join_cluster: how an instance that belongs to nobody becomes a node.
 *
 * Runs in client backends.  Must never touch the journal or the members in shared memory: it leaves an identity file for the consensus
 * worker and waits for what that publishes.
 *
 * Invariants
 *	 1. The identity file is the last thing that is written: every check has passed by then.
 *	 2. It is written at most once in the life of an instance, under lock_membership().
 *
 * Locks: an object lock on the schema quorum (to keep two callers apart), QuorumShmem->lock shortly.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/pg_database.h"
#include "catalog/pg_namespace.h"
#include "commands/dbcommands.h"
#include "fmgr.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/latch.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/timestamp.h"

#include "api/cluster/membership.h"
#include "api/cluster/set_writes.h"
#include "api/services/services_worker.h"
#include "base/catalog/instance.h"
#include "base/node/generation.h"
#include "base/node/late_settings.h"
#include "base/node/log_format.h"
#include "base/node/member_config.h"
#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/internal_query.h"
#include "base/util/random_number.h"
#include "base/util/wait.h"
#include "base/util/wait_events.h"
#include "ipc/proposals/leader_term.h"
#include "transaction/remote/node_check.h"

#define LEADERSHIP_TIMEOUT_MS 10000
#define STATUS_INTERVAL_MS 20	/* how often what the worker published is looked at; it does not signal backends */

PG_FUNCTION_INFO_V1(quorum_create_cluster);
PG_FUNCTION_INFO_V1(quorum_create_cluster_1_1);

void
lock_membership(void)
{
	LockDatabaseObject(NamespaceRelationId, get_namespace_oid("quorum", false), 0, ShareUpdateExclusiveLock);
}

void
unlock_membership(void)
{
	UnlockDatabaseObject(NamespaceRelationId, get_namespace_oid("quorum", false), 0, ShareUpdateExclusiveLock);
}

bool
database_has_remains(void)
{
	return internal_query_value("SELECT 1 FROM quorum.position WHERE applied_index > 0 "
								"UNION ALL SELECT 1 FROM quorum.replicated_table LIMIT 1", 0, NULL, NULL) != NULL;
}

void
refuse_remains(void)
{
	if (database_has_remains())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this database has been part of a cluster before"),
				 errdetail("The tables hold the effects of a log that this node no longer has."),
				 errhint("To start a new cluster from a restored backup, run \"quorumctl restore\", or "
						 "call quorum.create_cluster_from_backup(). Otherwise call quorum.leave_cluster() "
						 "first, which makes the tables ordinary ones.")));
}

void
adopt_identity(const IdentityFile *identity)
{
	identity_write(identity);
	pg_atomic_write_u32(&QuorumShmem->log_is_set_aside, 0);
	pg_atomic_fetch_add_u64(&QuorumShmem->identity_generation, 1);
	shmem_wake_consensus();
}

void
wait_for_change(long timeout_ms, const char *background)
{
	(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, timeout_ms, quorum_wait(WAIT_MEMBERSHIP));
	ResetLatch(MyLatch);
	if (QueryCancelPending && !ProcDiePending)
		ereport(NOTICE, (errmsg("%s", background)));
	CHECK_FOR_INTERRUPTS();
}

void
require_workers(void)
{
	while (!workers_are_complete())
	{
		char	   *missing = workers_missing_text();

		if (missing != NULL)
			ereport(ERROR,
					(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
					 errmsg("this node cannot take part in a cluster yet"),
					 errdetail_internal("%s.", missing),
					 errhint("See docs/REFERENCE.md for how many workers each instance needs.")));
		wait_for_change(STATUS_INTERVAL_MS, "nothing was changed");
	}
}

/* A sub-ID of our own.  It is held throughout a join, and 0 would block every NOTIFY, also that of apply. */
#define CHOICE_LOCK 0x5148

void
choose_database(void)
{
	char	   *database = get_database_name(MyDatabaseId);

	/* lock_membership() does not exclude a caller in another database. */
	LockSharedObject(DatabaseRelationId, InvalidOid, CHOICE_LOCK, ExclusiveLock);
	if (in_home_database())
		return;
	if (!database_may_be_chosen())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("a server can enter a cluster only in the database that quorum.database names"),
				 errdetail("This is database \"%s\", and quorum.database is \"%s\".", database, late_settings_database()),
				 errhint("Connect to that database, or change quorum.database and restart the server.")));
	require_workers();
	setting_store("quorum.database", database);
	workers_expect_reconnection();
	settings_reload();
	require_workers();
}

/* 63 random bits, so that it is positive as a bigint; 0 means none. */
static uint64
draw_cluster_id(void)
{
	uint64		cluster_id;

	do
		cluster_id = random_number() & PG_INT64_MAX;
	while (cluster_id == 0);
	return cluster_id;
}

/* The configuration of a new cluster: this node is its only member and voter.  With a generation, if it comes from a backup. */
static void
encode_first_config(const IdentityFile *identity, StringInfo bytes)
{
	MemberConfig *config = palloc0(sizeof(MemberConfig));

	if (identity->config_slot != 0)
		generation_add(&config->generation, identity->node_name);
	config->next_node_id = identity->node_id + 1;
	config->log_format = LOG_FORMAT_RELEASED;	/* with which each log begins */
	config->member_count = 1;
	config->members[0].node_id = identity->node_id;
	config->members[0].is_voter = true;
	config->members[0].as_voter = true;
	strlcpy(config->members[0].node_name, identity->node_name, NAMEDATALEN);
	strlcpy(config->members[0].conninfo, identity->conninfo, QUORUM_MAX_CONNINFO);
	initStringInfo(bytes);
	member_config_encode(config, bytes);
	pfree(config);
}

/* Leads, and has found its position row: the next write will be taken, whatever format of the log it needs. */
static bool
leads_and_may_write(void)
{
	NodeStatus	status;

	shmem_get_status(&status);
	return status.role == NODE_LEADER && status.log_format == LOG_FORMAT_NEWEST && pg_atomic_read_u32(&QuorumShmem->may_write) != 0;
}

static void
wait_until_leader(void)
{
	Deadline	deadline = deadline_in_ms(LEADERSHIP_TIMEOUT_MS);

	while (!leads_and_may_write())
	{
		if (deadline_has_passed(deadline))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("the cluster was created, but this node did not become its leader within %d seconds",
							LEADERSHIP_TIMEOUT_MS / 1000),
					 errhint("See last_error in quorum.status and the server log; do not create the cluster again.")));
		wait_for_change(STATUS_INTERVAL_MS, "the cluster is created; only the wait for it to start ends here");
	}
}

void
begin_first_node(const char *node_name, const char *conninfo)
{
	require_shared_state();
	check_node_name(node_name);
	check_conninfo(conninfo, "conninfo");
	lock_membership();
	refuse_if_member();
	choose_database();
	require_workers();
}

void
create_first_node(const char *node_name, const char *conninfo, uint64 after_index)
{
	IdentityFile identity;
	StringInfoData config;

	check_leads_to_instance(conninfo, "this node", own_instance_id());

	memset(&identity, 0, sizeof(identity));
	identity.cluster_id = draw_cluster_id();
	identity.node_id = after_index == 0 ? FIRST_NODE_ID : FIRST_NODE_ID + 1;
	identity.config_slot = after_index;
	strlcpy(identity.node_name, node_name, sizeof(identity.node_name));
	strlcpy(identity.conninfo, conninfo, sizeof(identity.conninfo));
	encode_first_config(&identity, &config);
	identity.config_bytes = config.data;
	identity.config_length = config.len;
	adopt_identity(&identity);
	leader_term_admit_sessions();

	wait_until_leader();
	if (after_index == 0)
		services_share_existing_rows();
	ereport(NOTICE, (errmsg("node \"%s\" is the first member and the leader of a new cluster", node_name)));
}

static void
create_cluster(const char *node_name, const char *conninfo)
{
	begin_first_node(node_name, conninfo);
	refuse_remains();
	create_first_node(node_name, conninfo, 0);
}

Datum
quorum_create_cluster(PG_FUNCTION_ARGS)
{
	create_cluster(text_to_cstring(PG_GETARG_TEXT_PP(0)), text_to_cstring(PG_GETARG_TEXT_PP(1)));
	PG_RETURN_VOID();
}

Datum
quorum_create_cluster_1_1(PG_FUNCTION_ARGS)
{
	WritesMode	writes = writes_mode_of(text_to_cstring(PG_GETARG_TEXT_PP(2)));

	create_cluster(text_to_cstring(PG_GETARG_TEXT_PP(0)), text_to_cstring(PG_GETARG_TEXT_PP(1)));
	if (writes != WRITES_ANY)
		set_writes(writes);
	PG_RETURN_VOID();
}
