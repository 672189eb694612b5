/*
 * physical_copy.c
 *	  Joining from a physical copy; see the header.
 *
 * Such a copy is in the state of its source after a crash: the position rows say exactly which
 * entries it contains, also if commits were out of log order (ipc/positions/position_ring.h).  What it
 * lacks is the journal, and with it the certifier's memory, without which it could not judge the later
 * entries.  So it asks the leader for the log snapshot at its own index, and starts from that like a
 * node that has just made a logical copy (consensus/recovery.c).  No row is read.
 *
 * The copy always becomes a new member with a new node id.  It has promised nothing, whichever node
 * it was taken from and whichever name it takes.
 *
 * Locks: ACCESS SHARE on the position tables and quorum.lineage; those of quorum.verify_schema().
 */
#include "postgres.h"

#include "access/xlog.h"
#include "fmgr.h"
#include "replication/logicallauncher.h"
#include "replication/syncrep.h"
#include "utils/builtins.h"
#include "utils/fmgrprotos.h"
#include "utils/guc.h"
#include "utils/snapmgr.h"

#include "api/cluster/membership.h"
#include "api/cluster/physical_copy.h"
#include "api/cluster/restored_server.h"
#include "base/catalog/instance.h"
#include "base/catalog/lineage.h"
#include "base/catalog/replicated_schemas.h"
#include "base/node/config.h"
#include "base/node/former_member.h"
#include "base/util/internal_query.h"
#include "base/util/run_sql.h"
#include "base/util/wait.h"
#include "ipc/positions/position.h"
#include "log/entries/log_state_file.h"
#include "log/sequences/sequence_reserves.h"
#include "replica/subscriptions/registry.h"
#include "schema/databases/database_job.h"
#include "schema/databases/database_stage.h"

#define SLOT_TIMEOUT_MS 10000

#define START_OVER_HINT "Take a new copy of a member. Alternatively, " REJOIN_HINT

/* The leader's answer to quorum.log_lineage(). */
typedef struct LeaderLog
{
	Lineage		lineage;
	uint64		copy_index;		/* the copy's position, or later if nothing has taken effect since */
	uint64		first_held_index;
	uint64		chosen_index;
} LeaderLog;

/* ---- checks ---- */

/*
 * The copy would share its source's replication slot on the publisher, but not its progress.  Whenever
 * it got the slot, it would apply again what the source has applied and not yet confirmed.  A
 * subscription that follows the leader does not run on a copy.
 */
static void
refuse_subscriptions(void)
{
	SqlResult	names;

	if (max_logical_replication_workers == 0)
		return;
	names = registry_query("SELECT subname FROM pg_subscription AS s"
						   " WHERE s.subenabled AND " IN_THIS_DATABASE " AND NOT %s LIMIT 1",
						   IS_COPY);
	if (names.row_count > 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("subscription \"%s\" is enabled on this copy", sql_text(&names, 0, 0)),
				 errdetail("If it also runs on the copy's source, changes can be applied twice."),
				 errhint("Run ALTER SUBSCRIPTION ... DISABLE here, or start this server with "
						 "max_logical_replication_workers = 0.")));
}

/* The log expects an empty database, and lacks what was written there until the adoption ended. */
static void
refuse_source_of_adoption(void)
{
	ListCell   *cell;

	foreach(cell, tagged_databases())
	{
		const TaggedDatabase *database = lfirst(cell);

		if (database_stage(database->oid) == STAGE_ADOPTING)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("this copy was taken while database \"%s\" was being adopted",
							NameStr(database->name)),
					 errdetail("The log cannot bring that database up to date."),
					 errhint(START_OVER_HINT)));
	}
}

/* Of users' own.  The join settles those of pg_quorum. */
static void
warn_of_prepared_transactions(void)
{
	if (internal_query_value("SELECT 1 FROM pg_prepared_xacts WHERE NOT gid ^@ 'pg_quorum.' LIMIT 1",
							 0, NULL, NULL) != NULL)
		ereport(WARNING,
				(errmsg("this copy has prepared transactions"),
				 errdetail("Ending them on the copy's source does not end them here, where they keep "
						   "their locks and hold back VACUUM."),
				 errhint("See pg_prepared_xacts, and commit or roll them back.")));
}

void
physical_copy_check_inheritance(void)
{
	refuse_source_of_adoption();
	refuse_subscriptions();
}

void
physical_copy_refuse_recovery(void)
{
	if (RecoveryInProgress())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("a server that is in recovery cannot join a cluster"),
				 errhint("Call quorum.hold_log() on a member, and wait until this server has caught "
						 "up. Then call pg_promote() here, and join.")));
}

void
physical_copy_check_server(bool replaces_source)
{
	physical_copy_refuse_recovery();
	if (identity_exists() || !database_has_remains())
		return;
	refuse_source_of_adoption();
	if (!replaces_source)
	{
		refuse_subscriptions();
		warn_of_prepared_transactions();
	}
	if (SyncRepStandbyNames[0] == '\0')
		return;
	ereport(replaces_source ? DEBUG1 : WARNING,
			(errmsg("synchronous_standby_names is set on this copy"),
			 errdetail("Commits that write local tables or other databases wait for that standby."),
			 errhint("Reset the setting, unless this server has a standby of its own.")));

	/* The checks may assign a transaction ID, and the join must not hang at its own commit. */
	(void) set_config_option("synchronous_commit", "local", PGC_USERSET, PGC_S_SESSION,
							 GUC_ACTION_LOCAL, true, 0, false);
}

uint64
physical_copy_position(void)
{
	/* The apply worker may have committed a transaction in doubt since the statement began. */
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	uint64		position = position_without_log(snapshot);

	UnregisterSnapshot(snapshot);
	return position;
}

static void
ask_for_log(PeerConnection *leader, LeaderLog *log)
{
	const char *position = psprintf(UINT64_FORMAT, physical_copy_position());
	char	  **row;

	row = peer_query(leader, "SELECT * FROM quorum.log_lineage($1)", 1, &position)->rows[0];
	if (row[0] == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
				 errmsg("the leader is not a running member of the cluster any more"),
				 errhint("Retry the call.")));
	log->lineage.cluster_id = strtoi64(row[0], NULL, 10);
	log->lineage.branch = strtoi64(row[1], NULL, 10);
	log->copy_index = strtou64(row[2], NULL, 10);
	log->first_held_index = strtou64(row[3], NULL, 10);
	log->chosen_index = strtou64(row[4], NULL, 10);
	log->lineage.node_id = (uint32) strtou64(row[5], NULL, 10);
}

/* For a copy of the leader itself, as every copy of a sole voter is.  See base/catalog/lineage.h. */
static void
refuse_lost_history(PeerConnection *leader)
{
	SqlResult	own = sql_execute("SELECT start_ids[1], " LINEAGE_LAST_INDEX " FROM quorum.lineage",
								  (SqlOptions) {.flags = SQL_AS_SUPERUSER});
	const char *parameters[2] = {sql_text(&own, 0, 0), sql_text(&own, 0, 1)};

	if (peer_query(leader,
				   "SELECT FROM quorum.lineage, pg_catalog.array_position(start_ids, $1::pg_catalog.uuid) AS place"
				   " WHERE place = 1 OR start_indexes[place - 1] >= $2", 2, parameters)->row_count == 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this copy may contain transactions that its source no longer has"),
				 errdetail("The source was restored from a disk snapshot that is older than the copy, or "
						   "has been restarted too often since the copy was taken."),
				 errhint(START_OVER_HINT)));
}

bool
physical_copy_check_lineage(PeerConnection *leader)
{
	Lineage		own;
	LeaderLog	log;

	if (!lineage_of_database(&own))
		return false;
	ask_for_log(leader, &log);
	if (own.cluster_id != log.lineage.cluster_id)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this database is a copy of a node of another cluster"),
				 errdetail("The copy may contain transactions that are not in this cluster's log. A "
						   "cluster that was created from a backup counts as another cluster."),
				 errhint(START_OVER_HINT)));
	if (own.branch != log.lineage.branch)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this database is a copy from another generation of the cluster"),
				 errdetail("The copy may contain transactions that are not in this cluster's log, "
						   "because of quorum.force_new_cluster()."),
				 errhint(START_OVER_HINT)));
	if (own.node_id == log.lineage.node_id)
		refuse_lost_history(leader);
	return true;
}

/* ---- writes before the join ---- */

/*
 * The library refuses all replicated changes on a copy.  Where it was not loaded, the capture triggers
 * have failed every change of rows, but nothing has stopped DDL.
 */
bool
physical_copy_warn_if_unguarded(void)
{
	if (restored_server_was_guarded() || !replicated_schemas_exist())
		return false;
	ereport(WARNING,
			(errmsg("this copy may have accepted writes while pg_quorum was not loaded"),
			 errdetail("Its definitions are compared with those of the other nodes when it has caught up."),
			 errhint("If this call is interrupted, call quorum.verify_schema(). If the database has large "
					 "objects, call quorum.verify('pg_largeobject').")));
	return true;
}

void
physical_copy_check_definitions(void)
{
	SqlResult	outcomes;

	/*
	 * The copy is unchanged if it equals any voter, because those may differ among themselves.  A
	 * learner may be another copy with the same changes.
	 */
	outcomes = sql_execute("SELECT outcome, node_name, object FROM quorum.verify_schema()"
						   " WHERE node_name IN (SELECT node_name FROM quorum.node_members() WHERE is_voter)"
						   " ORDER BY outcome = 'equal' DESC, outcome = 'differs' DESC LIMIT 1",
						   (SqlOptions) {.flags = SQL_AS_SUPERUSER});
	if (outcomes.row_count == 0 || strcmp(sql_text(&outcomes, 0, 0), "equal") == 0)
		return;
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("this node has joined the cluster, but its definitions do not match the cluster's"),
			 strcmp(sql_text(&outcomes, 0, 0), "differs") == 0 ?
			 errdetail("The definition of %s differs on node \"%s\".", sql_text(&outcomes, 0, 2),
					   sql_text(&outcomes, 0, 1)) :
			 errdetail("No other voter could be asked for its definitions."),
			 errhint("See quorum.verify_schema(). Save what only this node has, and call quorum.resync().")));
}

/* ---- sequences ---- */

static void
advance_sequences_in(Oid database, const char *name)
{
	ErrorData  *error = database_job_run(&(DatabaseJob) {
		.database = database,
		.function = sequence_reserves_skip,
		.slot_timeout_ms = SLOT_TIMEOUT_MS
	});

	if (error != NULL)
		ereport(ERROR,
				(errcode(error->sqlerrcode),
				 errmsg("could not advance the sequences of database \"%s\": %s", name, error->message),
				 errdetail("This server has not joined the cluster."),
				 errhint("%s", error->hint != NULL ? error->hint : "Retry the call.")));
}

void
physical_copy_advance_sequences(void)
{
	ListCell   *cell;

	advance_sequences_in(InvalidOid, quorum_database);
	foreach(cell, instance_is_replicated() ? tagged_databases() : NIL)
	{
		const TaggedDatabase *database = lfirst(cell);

		if (!database->is_dropped)
			advance_sequences_in(database->oid, NameStr(database->name));
	}
}

/* ---- the log snapshot ---- */

/* NULL: the leader's own log snapshot has passed that index. */
static bytea *
ask_for_log_state(PeerConnection *leader, uint64 index)
{
	MemoryContext context = CurrentMemoryContext;
	const char *parameter = psprintf(UINT64_FORMAT, index);
	PeerResult *volatile answer = NULL;

	PG_TRY();
	{
		/* The leader certifies all of the held log again, which may take minutes. */
		answer = peer_query_patiently(leader, "SELECT quorum.log_state($1)", 1, &parameter);
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		if (CopyErrorData()->sqlerrcode != ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE)
			PG_RE_THROW();
		FlushErrorState();
	}
	PG_END_TRY();
	if (answer == NULL)
		return NULL;
	return DatumGetByteaP(DirectFunctionCall1(byteain, CStringGetDatum(answer->rows[0][0])));
}

/* Whoever has asked for a hold expects a join in seconds, not one that reads every table. */
static void
refuse_if_held(PeerConnection *leader, const char *node_name, uint64 position)
{
	PeerResult *hold = peer_query(leader,
								  "SELECT state, from_index FROM quorum.log_holds"
								  " WHERE node_name = $1 AND NOT is_member", 1, &node_name);
	const char *cause;

	if (hold->row_count == 0)
		return;
	if (strcmp(hold->rows[0][0], "expired") == 0)
		cause = "The hold has expired.";
	else if (strcmp(hold->rows[0][0], "active") != 0)
		cause = "The held log has exceeded quorum.log_hold_size, or the free disk space.";
	else
		cause = "The copy is older than the hold, or than the log of the current leader.";
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("the log that this copy needs is no longer held for node \"%s\"", node_name),
			 errdetail("%s The copy is at log index " UINT64_FORMAT ", and the hold began at %s.",
					   cause, position, hold->rows[0][1]),
			 errhint("Call quorum.hold_log() again, and then take a new copy. Alternatively, "
					 "quorum.join_cluster(..., overwrite => true) compares all rows with a member's.")));
}

bytea *
physical_copy_fetch_log_state(PeerConnection *leader, const char *node_name, bool may_compare,
							  bool *replays_log)
{
	LeaderLog	log;
	bytea	   *log_state = NULL;

	ask_for_log(leader, &log);
	if (log.copy_index == 0)
		return NULL;

	/* A new leader may not have learned the end of the log yet, so the caller retries for a while. */
	if (log.copy_index > log.chosen_index)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("this copy is ahead of the cluster's log"),
				 errdetail("The copy is at log index " UINT64_FORMAT ", and the leader at " UINT64_FORMAT ".",
						   log.copy_index, log.chosen_index),
				 errhint(START_OVER_HINT)));

	/* The leader keeps all entries after its own log snapshot, so it has those after this one. */
	log_state = ask_for_log_state(leader, log.copy_index);
	if (log_state != NULL || log.first_held_index == 1)
	{
		ereport(NOTICE,
				(errmsg("this copy of a member catches up from the log after index " UINT64_FORMAT,
						log.copy_index)));
		*replays_log = true;
		return log_state;
	}
	if (!may_compare)
		refuse_if_held(leader, node_name, log.copy_index);
	ereport(NOTICE,
			(errmsg("this copy of a member is too old to catch up from the log, so its rows are compared"),
			 errhint("To avoid that, call quorum.hold_log() before you take a copy.")));
	return NULL;
}

void
physical_copy_install_log_state(const bytea *log_state)
{
	identity_make_directory();
	if (log_state != NULL)
		log_state_write_incoming(VARDATA(log_state), VARSIZE(log_state) - VARHDRSZ);
	else
		log_state_remove_incoming();
}
