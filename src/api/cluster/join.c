/*
 * join.c
 *	  quorum.join_cluster() and join_as_witness(): an instance asks the leader of a cluster to take it in, and waits until it votes.
 *
 * Runs in a client backend of the joining instance.  Must never guess anything about the cluster: number, configuration and cluster id
 * come from the leader's answer, and everything after that from the log.
 *
 * Invariants
 *	 1. What could make the join fail later is checked before the leader is asked: afterwards the cluster has a member more.
 *	 2. Asking again after an interruption gives a new membership in the place of the last one (request_membership sees to that).  So what passes by
 *		itself, an election, is waited for, also one in which the leader lost sight of what it had proposed.
 *	 3. Once the identity file is written the join goes on in the background, whether somebody waits or not.  That rows are to be kept is durable before.
 *	 4. Rows of a table are given up only if the caller says so (overwrite), and only for those of the cluster: by the copy, in one transaction.
 *
 * Locks: see membership.c.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "api/cluster/commits_in_doubt.h"
#include "api/cluster/inherited_logins.h"
#include "api/cluster/join.h"
#include "api/cluster/join_check.h"
#include "api/cluster/join_links.h"
#include "api/cluster/leadership.h"
#include "api/cluster/membership.h"
#include "api/cluster/physical_copy.h"
#include "api/cluster/predecessor.h"
#include "api/services/services_worker.h"
#include "base/catalog/adoption_state.h"
#include "base/node/former_member.h"
#include "base/node/member_config.h"
#include "base/node/shmem.h"
#include "base/node/snapshot_progress.h"
#include "base/util/progress.h"
#include "base/util/wait.h"
#include "ipc/apply/resync_state.h"
#include "ipc/apply/rows_to_keep.h"
#include "ipc/proposals/proposal_queue.h"
#include "ipc/proposals/turn.h"
#include "log/sequences/interleaving.h"
#include "schema/databases/database_files.h"
#include "tables/rows/referenced_rows.h"
#include "transaction/remote/node_check.h"
#include "transaction/remote/peer_query.h"
#include "transaction/sessions/refusal.h"
#include "transaction/sessions/writer.h"

#define STATUS_INTERVAL_MS 50
#define PROGRESS_INTERVAL_MS 1000
#define TAKE_IN_PATIENCE_MS 10000	/* for an election, or another change of the members, to pass */
#define RETRY_MS 200
#define STOPPED_PATIENCE_MS 15000
#define COPIES_TRIED 12			/* in some 15 seconds */

#define JOIN_GOES_ON "the node goes on joining in the background; see quorum.status"

PG_FUNCTION_INFO_V1(quorum_check_join);
PG_FUNCTION_INFO_V1(quorum_join_cluster);
PG_FUNCTION_INFO_V1(quorum_join_as_witness);

/* As what the caller has this node join. */
typedef struct Wishes
{
	bool		as_voter;
	bool		overwrite;
	bool		as_witness;
	bool		replaces;		/* in the place of the member of its name; see predecessor.h */
	const List *checked_links;	/* see join_check_links() */
} Wishes;

/* What the node begins with, besides its identity. */
typedef struct Start
{
	RowsToKeep	rows;
	bool		has_lineage;	/* a physical copy from the cluster's current generation */
	bytea	   *log_state;		/* for a physical copy; NULL: none */
	bool		has_advanced_sequences; /* an earlier try has done that */
} Start;

/*
 * ---- adoptions (schema/dump/adoption.h) ----
 *
 * A joining node must not replay the log across an adoption.  join_check.c begins with a copy if the
 * node lacks a replicated database.  These are the cases that it cannot see: the database is no longer
 * replicated, was adopted twice, or is adopted right now.  Safety does not rest on either, because a
 * node that reaches the entry of an adoption stops.
 *
 * A leader that got its own tables by a logical copy knows of no adoption, but neither does it have
 * the log from before that copy.
 */

static const char adoption_query[] = "SELECT after_index FROM quorum.adoption";

static uint64
ask_number(PeerConnection *leader, const char *query)
{
	PeerResult *answer = peer_query(leader, query, 0, NULL);

	return answer->row_count == 1 && answer->rows[0][0] != NULL ? strtou64(answer->rows[0][0], NULL, 10) : 0;
}

/* Before the checks of a join.  The leader's last adoption comes after this log index; 0: none. */
static uint64
adoption_index_of(PeerConnection *leader)
{
	return ask_number(leader, adoption_query);
}

/* After them.  Makes the node begin with a logical copy if its tables are not past that index. */
static void
copy_past_adoption(PeerConnection *leader, uint64 adoption_index, RowsToKeep *rows)
{
	/*
	 * For a moment after the adoption's commit, the position is still before its chunks.  A copy from
	 * that moment has the index that the same transaction wrote.
	 */
	if (adoption_get_index() == adoption_index)
		return;
	if (adoption_index != 0 && rows->index <= adoption_index && physical_copy_position() <= adoption_index)
		rows->index = ask_number(leader, "SELECT greatest(applied_index, (SELECT pg_catalog.max(log_index)"
								 " FROM quorum.position_ring)) FROM quorum.position");
}

/* After the admission.  40001 if the checks have missed an adoption, so that they are repeated. */
static void
refuse_new_adoption(PeerConnection *leader, uint64 adoption_index)
{
	if (adoption_index_of(leader) != adoption_index)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("the cluster adopted its database while this node was being admitted"),
				 errhint("Call quorum.join_cluster() again.")));
}

/* ---- asking ---- */

/* Sends `query` ahead, unless that is NULL. */
static PeerConnection *
connect_and_ask(const char *via, const char *query, AskAhead ask_ahead, const void *argument)
{
	static const char member_query[] = "SELECT FROM quorum.status WHERE node_name IS NOT NULL";
	PeerConnection *peer = peer_connect(via, NULL, "the node specified by \"via\"", NULL);

	/* These come first, so that no answer is outstanding if the connection is closed after our own. */
	if (ask_ahead != NULL)
		ask_ahead(peer, argument);
	peer_send_ahead(peer, member_query, 0, NULL);
	if (query != NULL)
		peer_send_ahead(peer, query, 0, NULL);
	check_is_quorum_node(peer, "the node specified by \"via\"", "quorum_admin");
	if (peer_query(peer, member_query, 0, NULL)->row_count == 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("node specified by \"via\" is not a member of a cluster"),
				 errhint("Set \"via\" to the connection string of a member. The first member is created "
						 "with quorum.create_cluster().")));
	return peer;
}

PeerConnection *
connect_to_member(const char *via, AskAhead ask_ahead, const void *argument)
{
	return connect_and_ask(via, NULL, ask_ahead, argument);
}

/*
 * A connection to the leader: the one that `via` gives, or on from there, as the same role.
 */
PeerConnection *
connect_to_leader(const char *via, AskAhead ask_ahead, const void *argument)
{
	static const char query[] = "SELECT s.node_name, s.role, n.node_name, n.conninfo "
		"FROM quorum.status AS s LEFT JOIN quorum.nodes AS n ON n.is_leader";
	PeerConnection *peer = connect_and_ask(via, query, ask_ahead, argument);
	PeerResult *status = peer_query(peer, query, 0, NULL);
	PeerConnection *leader;
	char	   *target;

	if (status->rows[0][1] != NULL && strcmp(status->rows[0][1], "leader") == 0)
		return peer;
	if (status->rows[0][3] == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
				 errmsg("the cluster has no leader at the moment"),
				 status->rows[0][0] != NULL ? errdetail("Node \"%s\" was asked.", status->rows[0][0]) : 0,
				 errhint("Retry when a majority of its nodes is running.")));

	target = psprintf("the leader, node \"%s\"", status->rows[0][2]);
	leader = peer_connect(status->rows[0][3], peer_user(peer), target, NULL);
	peer_close(peer);
	if (ask_ahead != NULL)
		ask_ahead(leader, argument);
	check_is_quorum_node(leader, target, "quorum_admin");
	return leader;
}

PeerConnection *
await_leader(const char *via)
{
	PeerConnection *peer = connect_to_member(via, NULL, NULL);
	Deadline	deadline = deadline_in_ms(TAKE_IN_PATIENCE_MS);

	while (peer_query(peer, "SELECT FROM quorum.status AS s, quorum.nodes AS n WHERE s.has_quorum AND n.is_leader"
					  " AND (n.node_name = s.node_name OR n.link_state = 'up')", 0, NULL)->row_count == 0 &&
		   !deadline_has_passed(deadline))
		wait_for_change(RETRY_MS, "the members have not changed");
	peer_close(peer);
	return connect_to_leader(via, NULL, NULL);
}

/*
 * A backup from before quorum.force_new_cluster(), or of a node that was left behind, may hold what the log of this cluster does not, and its
 * position cannot tell.  So may one of the cluster that this one was made from a backup of.  If the backup has no lineage, that is known only now; the membership is given back.
 */
static void
refuse_other_history(PeerConnection *leader, uint32 node_id)
{
	const char *parameters[1] = {psprintf("%u", node_id)};

	(void) peer_query(leader, "SELECT quorum.request_removal($1)", 1, parameters);
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("a node restored from a backup cannot join a cluster that was created from a backup "
					"or by quorum.force_new_cluster()"),
			 errdetail("The backup may contain transactions that are not in this cluster's log."),
			 errhint("Take a new copy of a member. Alternatively, " REJOIN_HINT)));
}

static void
ask_for_membership(PeerConnection *leader, IdentityFile *identity, const Wishes *wishes, const Start *start)
{
	const char *parameters[3] = {identity->node_name, identity->conninfo, own_instance_id()};
	const char *request = psprintf("SELECT cluster_id, node_id, config_slot, pg_catalog.encode(config, 'hex') FROM quorum.%s($1, $2, $3%s)",
								   wishes->as_witness ? "request_witness" : "request_membership", wishes->as_voter ? "" : ", false");
	MemberConfig *config = palloc(sizeof(MemberConfig));
	PeerResult *answer;
	const char *hex;

	peer_send_ahead(leader, request, 3, parameters);
	peer_send_ahead(leader, adoption_query, 0, NULL);	/* for refuse_new_adoption() */
	answer = peer_query(leader, request, 3, parameters);
	if (answer->row_count != 1 || answer->rows[0][3] == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_PROTOCOL_VIOLATION),
				 errmsg("the leader gave no usable answer to the request for membership")));
	hex = answer->rows[0][3];
	identity->cluster_id = strtou64(answer->rows[0][0], NULL, 10);
	identity->node_id = strtoul(answer->rows[0][1], NULL, 10);
	identity->config_slot = strtou64(answer->rows[0][2], NULL, 10);
	identity->config_length = strlen(hex) / 2;
	identity->config_bytes = palloc(identity->config_length + 1);
	(void) hex_decode(hex, strlen(hex), identity->config_bytes);
	if (identity->cluster_id == 0 || identity->node_id == 0 ||
		!member_config_decode(config, identity->config_bytes, identity->config_length))
		ereport(ERROR,
				(errcode(ERRCODE_PROTOCOL_VIOLATION),
				 errmsg("the leader gave no usable answer to the request for membership"),
				 errhint("Check that all nodes run the same version of pg_quorum.")));
	if (config->generation.number > 0 && !start->has_lineage && database_has_remains())
		refuse_other_history(leader, identity->node_id);
	pfree(config);
}

/* Changes neither side.  Returns whether this is a physical copy that catches up from the log. */
static bool
check_and_plan(PeerConnection *leader, const char *node_name, const Wishes *wishes, uint64 adoption_index,
			   Start *start)
{
	bool		replays_log = false;

	if (wishes->as_witness)
		check_before_witness(leader);
	else
	{
		start->has_lineage = check_before_join(leader, wishes->overwrite, &start->rows);
		copy_past_adoption(leader, adoption_index, &start->rows);
	}
	start->log_state = NULL;
	if (start->rows.index == 0 && database_has_remains())
		start->log_state = physical_copy_fetch_log_state(leader, node_name, wishes->overwrite, &replays_log);
	if (!wishes->as_witness)
		check_types_before_join(leader, replays_log, wishes->overwrite && start->rows.index != 0);
	if (!wishes->as_witness && start->log_state == NULL)
		check_locks_for_copy(leader, &start->rows);
	return replays_log;
}

typedef struct Applicant
{
	const Wishes *wishes;
	const IdentityFile *identity;
} Applicant;

static void
ask_checks_ahead(PeerConnection *leader, const void *argument)
{
	const Applicant *applicant = argument;

	peer_send_ahead(leader, adoption_query, 0, NULL);
	if (!applicant->wishes->as_witness)
		check_before_join_ahead(leader);
	if (applicant->wishes->checked_links != NIL)	/* the checks may take long, but that caller asks once more */
		join_check_links_ahead(leader, applicant->identity->node_name, applicant->identity->conninfo);
}

static void
ask_to_be_taken_in(const char *via, const Wishes *wishes, IdentityFile *identity, Start *start)
{
	PeerConnection *leader = connect_to_leader(via, ask_checks_ahead, &(Applicant) {wishes, identity});
	uint64		adoption_index = adoption_index_of(leader);
	bool		replays_log = check_and_plan(leader, identity->node_name, wishes, adoption_index, start);

	(void) join_check_links(leader, identity->node_name, identity->conninfo,
							wishes->as_voter ? LINKS_TO_VOTERS : LINKS_TO_LEADER, wishes->checked_links);
	if (replays_log && !start->has_advanced_sequences)
	{
		physical_copy_advance_sequences();
		start->has_advanced_sequences = true;
	}
	if (wishes->replaces)
		predecessor_remove(leader, identity->node_name);
	ask_for_membership(leader, identity, wishes, start);
	refuse_new_adoption(leader, adoption_index);
	inherited_logins_disable(leader, identity->node_name, identity->conninfo);	/* a refusal changes no role */
	peer_close(leader);
}

/* Not an address at which nobody answers: it may well be a wrong one. */
static bool
is_worth_another_try(int sqlstate)
{
	return is_passing_error(sqlstate) && sqlstate != ERRCODE_SQLCLIENT_UNABLE_TO_ESTABLISH_SQLCONNECTION;
}

/*
 * False: not now, for a reason that passes, in *why_not.  What the request leaves in the child context is referred to by its results, so that is
 * deleted with the caller's.
 */
static bool
was_taken_in(const char *via, const Wishes *wishes, IdentityFile *identity, Start *start, ErrorData **why_not)
{
	MemoryContext caller_context = CurrentMemoryContext;
	MemoryContext call_context = AllocSetContextCreate(caller_context, "request for membership", ALLOCSET_DEFAULT_SIZES);
	volatile bool taken_in = false;

	MemoryContextSwitchTo(call_context);
	PG_TRY();
	{
		ask_to_be_taken_in(via, wishes, identity, start);
		taken_in = true;
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(caller_context);
		*why_not = CopyErrorData();
		if (!is_worth_another_try((*why_not)->sqlerrcode))
			PG_RE_THROW();
		FlushErrorState();
		MemoryContextDelete(call_context);	/* closes the connection */
	}
	PG_END_TRY();
	MemoryContextSwitchTo(caller_context);
	return taken_in;
}

/* Whoever adds nodes one after the other, on a machine that is busy with it, is not to be told of each election. */
static void
be_taken_in(const char *via, const Wishes *wishes, IdentityFile *identity, Start *start)
{
	Deadline	deadline = deadline_in_ms(TAKE_IN_PATIENCE_MS);
	ErrorData  *why_not = NULL;

	while (!was_taken_in(via, wishes, identity, start, &why_not))
	{
		if (deadline_has_passed(deadline))
			ReThrowError(why_not);
		wait_for_change(RETRY_MS, "whether the cluster has taken the node in is not known; call the function again");
	}
}

/* ---- waiting ---- */

/* It votes, if it is to; a learner follows a leader. */
static bool
has_its_role(const NodeStatus *status, uint32 node_id, bool as_voter)
{
	for (int i = 0; i < status->member_count; i++)
		if (status->members[i].node_id == node_id)
			return as_voter ? status->members[i].is_voter : status->has_quorum;
	return false;
}

/* A donor that dies, or a lock there, passes in less time than these attempts take, whose pauses grow to five seconds. */
static bool
cannot_copy_tables(void)
{
	SnapshotProgress progress;

	snapshot_progress_get(&progress);
	return progress.phase == SNAPSHOT_WAITING && progress.attempts + 1 >= COPIES_TRIED &&
		!shmem_error_is_shown(ERROR_OF_DONOR_WAIT);
}

/* earlier_refusals: resync_state_refusals() when the wait began. */
static void
refuse_failed_apply(uint32 earlier_refusals)
{
	bool		needs_consent = resync_state_refusals() != earlier_refusals;
	bool		cannot_copy = needs_consent || cannot_copy_tables();

	if (pg_atomic_read_u32(&QuorumShmem->apply_failed) == 0 && !cannot_copy)
		return;
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 cannot_copy ? errmsg("this node has joined the cluster, but cannot copy its tables") :
			 errmsg("this node has joined the cluster, but cannot apply its log"),
			 errdetail_internal("%s", shmem_last_error()),
			 needs_consent ? errhint("Check the local rows, and call quorum.resync(keep_references => true) on this "
									 "node. That completes the join; do not repeat it.") :
			 errhint("Fix the cause. The node then continues automatically.")));
}

/* What will not end by waiting.  A worker that starts, or starts anew, takes less time than that. */
static void
refuse_if_out(const NodeStatus *status, int64 *out_since)
{
	char	   *last_error = shmem_last_error();
	bool		is_removed = pg_atomic_read_u32(&QuorumShmem->removed) != 0;

	if (!is_removed && (status->role != NODE_STOPPED || last_error[0] == '\0' ||
						shmem_error_is_shown(ERROR_OF_DONOR_WAIT)))
		*out_since = monotonic_us();
	if (is_removed || ms_since(*out_since) >= STOPPED_PATIENCE_MS)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node was admitted, but does not participate in the cluster"),
				 errdetail_internal("%s", last_error),
				 errhint("Call quorum.leave_cluster() here, with force => true if necessary, then call "
						 "quorum.remove_node() for this node on a member.")));
	pfree(last_error);
}

/* False: the tables come by the log. */
static bool
report_copy(void)
{
	SnapshotProgress progress;

	snapshot_progress_get(&progress);
	if (progress.phase == SNAPSHOT_NONE || progress.phase == SNAPSHOT_DONE)
		return false;
	if (progress.phase == SNAPSHOT_WAITING && shmem_error_is_shown(ERROR_OF_DONOR_WAIT))
		ereport(NOTICE, (errmsg_internal("%s", shmem_last_error())));
	else if (progress.phase == SNAPSHOT_WAITING)
		ereport(NOTICE,
				(errmsg("an attempt to copy the tables failed and will be retried"),
				 errdetail_internal("%s", shmem_last_error())));
	else
		ereport(NOTICE,
				(errmsg("copying tables from node \"%s\", %s: %u of %u tables, " UINT64_FORMAT " rows, " UINT64_FORMAT " of about " UINT64_FORMAT " MB",
					progress.donor, snapshot_phase_name(progress.phase), progress.tables_done, progress.tables_total, progress.rows_copied,
					progress.bytes_received / (1024 * 1024), progress.bytes_estimated / (1024 * 1024))));
	return true;
}

static void
report_progress(uint64 target_index, Deadline *next_report)
{
	uint64		applied_index = turn_is_initialised() ? turn_applied_index() : 0;
	uint64		chosen_index = Max(pg_atomic_read_u64(&QuorumShmem->chosen_index), applied_index);	/* a copy may be ahead of the worker, which starts anew behind it */

	progress_note_total(Max(target_index, chosen_index));
	progress_note(applied_index);
	if (!interval_is_due(next_report, PROGRESS_INTERVAL_MS))
		return;
	if (report_copy())
		return;
	ereport(NOTICE,
			(errmsg("received " UINT64_FORMAT " of " UINT64_FORMAT " entries, applied " UINT64_FORMAT,
					chosen_index, Max(target_index, chosen_index), applied_index)));
}

/* It has its role, and in its tables what the log held when it was taken in. */
static void
wait_until_in(uint32 node_id, uint64 target_index, bool as_voter)
{
	Deadline	next_report = deadline_in_ms(PROGRESS_INTERVAL_MS);
	int64		out_since = monotonic_us();
	uint32		refusals = resync_state_refusals();

	for (;;)
	{
		NodeStatus	status;

		shmem_get_status(&status);
		if (has_its_role(&status, node_id, as_voter) && turn_applied_index() >= target_index)
			return;
		refuse_failed_apply(refusals);
		refuse_if_out(&status, &out_since);
		report_progress(target_index, &next_report);
		wait_for_change(STATUS_INTERVAL_MS, JOIN_GOES_ON);
	}
}

/* Until then the node commits no transaction that has used a sequence. */
static void
wait_for_own_sequences(void)
{
	while (interleaving_is_joining())
	{
		refuse_failed_apply(resync_state_refusals());
		if (shmem_node_is_out())
			report_node_is_out();
		shmem_wake_apply();		/* it skips a table that is locked, and then sleeps */
		wait_for_change(STATUS_INTERVAL_MS, JOIN_GOES_ON);
	}
}

static void
report_kept_rows(const char *node_name)
{
	SnapshotProgress progress;

	snapshot_progress_get(&progress);
	ereport(NOTICE,
			(errmsg("the tables of node \"%s\" were taken over: " UINT64_FORMAT " rows kept, " UINT64_FORMAT " copied, " UINT64_FORMAT " deleted",
					progress.donor, progress.rows_kept, progress.rows_copied, progress.rows_deleted),
			 errdetail("The server log has the counts for each table.")));
	if (progress.changed_references[0] != '\0')
		referenced_rows_warn(node_name, progress.changed_references);
}

static void
join_as(const char *node_name, const char *conninfo, const char *via, const Wishes *wishes)
{
	IdentityFile identity;
	Start		start = {0};
	bool		is_unguarded;

	require_shared_state();
	check_node_name(node_name);
	check_conninfo(conninfo, "conninfo");
	check_conninfo(via, "via");
	physical_copy_check_server(wishes->replaces);
	lock_membership();
	writer_outlive_change();	/* the cluster may have one, and it is not this node */
	refuse_if_member();
	choose_database();
	require_workers();
	check_leads_to_instance(conninfo, "this node", own_instance_id());

	commits_in_doubt_settle_via(via);

	memset(&identity, 0, sizeof(identity));
	strlcpy(identity.node_name, node_name, sizeof(identity.node_name));
	strlcpy(identity.conninfo, conninfo, sizeof(identity.conninfo));
	be_taken_in(via, wishes, &identity, &start);
	is_unguarded = start.has_lineage && start.rows.index == 0 && physical_copy_warn_if_unguarded();
	if (start.has_lineage)
		database_files_note_unlisted();
	if (!wishes->overwrite)
		former_member_forget_tags();
	rows_to_keep_write(&identity, &start.rows);
	physical_copy_install_log_state(start.log_state);
	adopt_identity(&identity);
	ereport(NOTICE,
			(errmsg("node \"%s\" is a member now, and receives the log up to index " UINT64_FORMAT,
					node_name, identity.config_slot)));

	progress_begin(LONG_JOIN, InvalidOid, identity.config_slot);
	wait_until_in(identity.node_id, identity.config_slot, wishes->as_voter);
	if (!wishes->as_witness)
		wait_for_own_sequences();
	progress_end();

	/* In single-primary mode only the leader can mark the services' tables. */
	if (!wishes->as_witness && writer_is_multi_primary())
		services_share_existing_rows();
	if (is_unguarded)
		physical_copy_check_definitions();
	if (start.rows.table_count > 0)
		report_kept_rows(node_name);
}

static void
join_and_report(const char *node_name, const char *conninfo, const char *via, const Wishes *wishes)
{
	join_as(node_name, conninfo, via, wishes);
	ereport(NOTICE,
			(wishes->as_witness && wishes->as_voter ? errmsg("node \"%s\" has caught up, and votes as a witness", node_name)
			 : wishes->as_voter ? errmsg("node \"%s\" has caught up and votes", node_name)
			 : errmsg("node \"%s\" has caught up, and is a learner that does not vote", node_name)));
}

void
join_as_learner(const char *node_name, const char *conninfo, const char *via, bool overwrite, const List *checked_links)
{
	join_as(node_name, conninfo, via, &(Wishes) {.overwrite = overwrite, .checked_links = checked_links});
}

void
join_as_successor(const char *node_name, const char *conninfo, const char *via, const List *checked_links)
{
	join_as(node_name, conninfo, via, &(Wishes) {.replaces = true, .checked_links = checked_links});
}

void
join_wait_until_in(uint64 index)
{
	wait_until_in(shmem_node_id(), index, false);
	wait_for_own_sequences();
}

void
join_keeping_rows(const char *node_name, const char *conninfo, const char *via, bool as_voter)
{
	join_and_report(node_name, conninfo, via, &(Wishes) {.as_voter = as_voter, .overwrite = true});
}

static void
join(FunctionCallInfo fcinfo, const Wishes *wishes)
{
	join_and_report(text_to_cstring(PG_GETARG_TEXT_PP(0)), text_to_cstring(PG_GETARG_TEXT_PP(1)),
					text_to_cstring(PG_GETARG_TEXT_PP(2)), wishes);
}

/* The checks of a join that work in recovery.  A promotion cannot be undone, so they come before it. */
Datum
quorum_check_join(PG_FUNCTION_ARGS)
{
	char	   *node_name = text_to_cstring(PG_GETARG_TEXT_PP(0));
	char	   *conninfo = text_to_cstring(PG_GETARG_TEXT_PP(1));
	char	   *via = text_to_cstring(PG_GETARG_TEXT_PP(2));
	PeerConnection *leader;

	require_shared_state();
	check_node_name(node_name);
	check_conninfo(conninfo, "conninfo");
	check_conninfo(via, "via");
	refuse_if_member();
	physical_copy_check_inheritance();
	check_leads_to_instance(conninfo, "this node", own_instance_id());
	leader = connect_to_leader(via, NULL, NULL);
	(void) check_and_plan(leader, node_name, &(Wishes) {0}, adoption_index_of(leader), &(Start) {0});
	peer_close(leader);
	PG_RETURN_VOID();
}

Datum
quorum_join_cluster(PG_FUNCTION_ARGS)
{
	Wishes		wishes = {.as_voter = PG_GETARG_BOOL(3), .overwrite = PG_GETARG_BOOL(4)};

	join(fcinfo, &wishes);
	PG_RETURN_VOID();
}

Datum
quorum_join_as_witness(PG_FUNCTION_ARGS)
{
	Wishes		wishes = {.as_voter = PG_NARGS() < 4 || PG_GETARG_BOOL(3), .as_witness = true};

	join(fcinfo, &wishes);
	PG_RETURN_VOID();
}
