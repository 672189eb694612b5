/*
 * orphans.c
 *	  See orphans.h.  The README has the rules and their proof.
 *
 * Only this process ends an orphan or frees its item, so pointers to the items of orphans stay valid.
 *
 * Locks: none that an orphan can hold, unless a superuser has locked the tables of schema "quorum".
 */
#include "postgres.h"

#include "access/twophase.h"
#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "miscadmin.h"
#include "utils/memutils.h"

#include "base/node/shmem.h"
#include "base/util/internal_query.h"
#include "base/util/require.h"
#include "base/util/worker_step.h"
#include "ipc/positions/early_commits.h"
#include "ipc/positions/position_ring.h"
#include "ipc/proposals/turn.h"
#include "ipc/reads/read_round.h"
#include "ipc/status/node_problems.h"
#include "log/entries/notification.h"
#include "log/entries/writeset.h"
#include "log/markers/marked_commits.h"
#include "log/sequences/interleaving.h"
#include "replica/apply/chunk_reader.h"
#include "replica/apply/in_doubt/orphans.h"
#include "replica/apply/in_doubt/verdict_search.h"
#include "replica/apply/operations.h"
#include "replica/apply/streaming/streaming_apply.h"

#define ASK_INTERVAL_MS 2000
#define PROBLEM_AFTER_MS 5000	/* a failover takes less */

/* What this process knows of the orphan at the same place of the shared list. */
typedef struct Orphan
{
	VerdictSearch search;
	Deadline	problem_at;
} Orphan;

static Orphan *orphans = NULL;
static uint64 ended_count = 0;

/* False only if quorum.early_commit is empty; this spares a query for each entry. */
static bool may_have_early_commits = false;

/* ---- ending one ---- */

static void
finish(PreparedCommit *commit, bool is_committed)
{
	StartTransactionCommand();
	prepared_commit_finish(commit, is_committed);
	read_round_note_catalog_change(true);
	CommitTransactionCommand();
	interleaving_after_orphan();
	ended_count++;
}

static void
roll_back_orphan(PreparedCommit *commit)
{
	ereport(LOG, (errmsg("rolling back transaction %u, which was in doubt", XidFromFullTransactionId(commit->xid))));
	finish(commit, false);
}

/* After an error or a crash, this can be repeated from the start. */
static void
commit_orphan(PreparedCommit *commit, bool has_position)
{
	uint64		index = commit->log_index;

	/* Rule 2.  A node that quorum.force_new_cluster() has left behind is told an index of another log. */
	Require(!has_position || index == 0 || index > turn_applied_index() || shmem_node_is_out());
	ereport(LOG,
			(errmsg("committing transaction %u, which was in doubt", XidFromFullTransactionId(commit->xid)),
			 index != 0 ? errdetail("Its entry has log index " UINT64_FORMAT ".", index) : 0));

	/* Rule 3.  This commit needs no flush, since COMMIT PREPARED comes later in the WAL. */
	may_have_early_commits = true;
	worker_begin_transaction();
	early_commit_add(commit->id, index);
	if (has_position && index != turn_applied_index() + 1)
		mark_gap(turn_applied_index() + 1); /* cluster slots would see the rows out of order */
	worker_commit_transaction();

	/* Rule 4: before any snapshot can see the rows. */
	if (has_position)
		turn_note_early_commit(index);
	marked_commits_forget();
	finish(commit, true);
}

/* ---- the start ---- */

void
orphans_recover(void)
{
	ListCell   *cell;

	worker_begin_transaction();
	if (!prepared_commits->are_recovered)
	{
		foreach(cell, internal_query_texts("SELECT gid FROM pg_prepared_xact()"
										   " WHERE ownerid = " CppAsString2(BOOTSTRAP_SUPERUSERID)
										   " AND dbid = $1", OID_PARAMETER(MyDatabaseId)))
			prepared_commit_recover(lfirst(cell));
		pg_write_barrier();
		prepared_commits->are_recovered = true;
	}
	worker_commit_transaction();

	/*
	 * The commit of these was interrupted after it had been recorded.  They must be committed before the
	 * position is read, which takes the newest rows at their word.
	 */
	for (int place = 0; place < max_prepared_xacts && !turn_is_initialised(); place++)
	{
		PreparedCommit *commit = &prepared_commits->places[place];
		bool		is_recorded;

		if (!commit->is_orphan)
			continue;
		worker_begin_transaction();
		is_recorded = position_ring_has_guard(commit->xid) || early_commit_exists(commit->id);
		worker_commit_transaction();
		if (!is_recorded)
			continue;
		ereport(LOG,
				(errmsg("committing transaction %u, which was in doubt", XidFromFullTransactionId(commit->xid)),
				 errdetail("Its commit had been recorded.")));
		finish(commit, true);
	}
}

void
orphans_publish_early_commits(void)
{
	uint64		last_index;

	worker_begin_transaction();
	may_have_early_commits = early_commits_count(&last_index) > 0;
	worker_commit_transaction();
	turn_note_early_commit(last_index);
}

/* ---- verdicts ---- */

static Orphan *
orphan_at(int place)
{
	const PreparedCommit *commit = &prepared_commits->places[place];

	if (orphans == NULL)
		orphans = MemoryContextAllocZero(TopMemoryContext, max_prepared_xacts * sizeof(Orphan));
	if (orphans[place].search.id.number != commit->id.number)
		orphans[place] = (Orphan) {
			.search = verdict_search_begin(commit->id, commit->after_index),
			.problem_at = deadline_in_ms(PROBLEM_AFTER_MS)
		};
	return &orphans[place];
}

static bool
is_undecided(const PreparedCommit *commit)
{
	return commit->is_orphan && commit->verdict == COMMIT_UNDECIDED;
}

/* Returns whether some orphan needs a verdict that this node's log will not give. */
static bool
search_own_log(void)
{
	bool		is_cut_off = shmem_node_is_out() || pg_atomic_read_u64(&QuorumShmem->snapshot_needed) != 0;
	bool		must_ask = false;
	NodeIdentity identity;

	shmem_get_identity(&identity);
	for (int place = 0; place < max_prepared_xacts; place++)
	{
		PreparedCommit *commit = &prepared_commits->places[place];
		VerdictSearch *search;
		CommitVerdict verdict;
		uint64		index = 0;

		if (!is_undecided(commit) || commit->cluster_id != identity.cluster_id)
			continue;
		search = &orphan_at(place)->search;
		verdict = verdict_search_continue(search, &index);
		if (verdict != COMMIT_UNDECIDED)
			(void) prepared_commit_decide(commit->id, verdict, index);
		else
			must_ask |= is_cut_off || search->is_forgotten;
	}
	return must_ask;
}

static void
ask_members(void)
{
	static Deadline next_time = 0;
	NodeStatus *status;

	if (!deadline_has_passed(next_time))
		return;
	next_time = deadline_in_ms(ASK_INTERVAL_MS);
	StartTransactionCommand();
	status = palloc(sizeof(NodeStatus));
	shmem_get_status(status);
	verdicts_ask_members(status);
	CommitTransactionCommand();
	next_time = deadline_in_ms(ASK_INTERVAL_MS);
}

static void
show_problem(void)
{
	char		name[GIDSIZE];
	int			count = 0;

	for (int place = 0; place < max_prepared_xacts; place++)
		if (is_undecided(&prepared_commits->places[place]) &&
			deadline_has_passed(orphan_at(place)->problem_at) && count++ == 0)
			prepared_commit_name(&prepared_commits->places[place], name);
	node_problem_set_or_clear(PROBLEM_COMMIT_IN_DOUBT,
							  count == 0 ? NULL : count == 1 ? name : psprintf("%s, and %d more", name, count - 1));
}

void
orphans_settle(LogAccess access)
{
	bool		is_blocked = pg_atomic_exchange_u32(&prepared_commits->blocks_apply, 0) != 0;

	if (access != LOG_ACCESS_NONE && !shmem_log_is_gone() && search_own_log())
		ask_members();
	for (int place = 0; place < max_prepared_xacts; place++)
	{
		PreparedCommit *commit = &prepared_commits->places[place];

		if (!commit->is_orphan || commit->verdict == COMMIT_UNDECIDED)
			continue;
		pg_read_barrier();		/* the verdict is written last */

		/*
		 * A rejected orphan goes at once, since it may hold the rows of an earlier entry that has won.  An
		 * accepted one waits for its turn if it can, because an early commit makes readers wait.
		 */
		if (commit->verdict == COMMIT_REJECTED)
			roll_back_orphan(commit);
		else if (commit->is_urgent || is_blocked || access != LOG_ACCESS_APPLIES ||
				 commit->log_index <= turn_applied_index() + 1)
			commit_orphan(commit, access != LOG_ACCESS_NONE);
	}
	show_problem();
}

uint64
orphans_ended_count(void)
{
	return ended_count;
}

bool
orphans_have_interrupted(const ErrorData *error)
{
	return error->sqlerrcode == ERRCODE_QUERY_CANCELED && pg_atomic_read_u32(&prepared_commits->blocks_apply) != 0;
}

/* ---- the orphan's entry ---- */

bool
orphans_may_own_entry(const LogItem *item)
{
	PreparedId	id;

	return prepared_commit_of_entry(item) != NULL || (may_have_early_commits && chosen_log_read_prepared_id(item, &id));
}

/* Applies the operations that the prepared transaction has not performed, and reads past the others. */
static void
complete_changes(WriteSetReader *reader, const LogItem *item)
{
	Operation	op = {.reader = reader, .index = item->index, .origin = item->origin};

	op.is_from_here = item->origin == shmem_node_id();
	while (reader->data.cursor < reader->data.len && writeset_read_operation(reader, &op.kind, &op.table_id))
	{
		CHECK_FOR_INTERRUPTS();
		switch (op.kind)
		{
			case WRITESET_TOKEN_OWNER:
			case WRITESET_SUBSCRIPTION:
			case WRITESET_NAMED_SEQUENCE:	/* no rollback undoes these two, so apply always repeats them */
			case WRITESET_SEQUENCE_MOVE:
				operation_apply(&op);
				break;
			case WRITESET_NOTIFICATION:
				notification_apply(reader, false);
				break;
			case WRITESET_TRUNCATE:
				(void) writeset_read_u8(reader);
				break;
			default:
				if (operation_kind(op.kind)->skip == NULL)
					return;		/* DDL or a large object, whose end only applying it would find */
				operation_kind(op.kind)->skip(reader);
				break;
		}
	}
}

bool
orphans_complete_entry(const LogItem *item)
{
	PreparedId	id;
	WriteSetReader reader;
	uint64		last_index;

	Assert(item->index == turn_applied_index() + 1 && prepared_commit_of_entry(item) == NULL);
	if (!chosen_log_read_prepared_id(item, &id))
		return false;

	/* Counted before the deletion, which may yet be rolled back. */
	may_have_early_commits = early_commits_count(&last_index) > 0;
	if (!early_commit_take(id))
		return false;
	writeset_read_begin(&reader, chosen_log_read_payload(item), item->length);
	if (reader.header.piece_count > 0)
	{
		ChunkReader chunks;
		WriteSetReader changes;

		/* On a copy of the origin, the chunks are another node's, so a worker may have begun with them. */
		streaming_cancel(item, reader.header.piece_group);
		chunk_reader_begin(&chunks, &reader.header);
		while (chunk_reader_next(&chunks, &changes))
			complete_changes(&changes, item);
	}
	complete_changes(&reader, item);
	mark_entry_end(item->index);
	return true;
}
