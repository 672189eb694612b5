/*
 * verdict_search.c
 *	  See verdict_search.h, and the README for why the verdicts are right.
 *
 * Must never report a rejection unless no entry of the transaction can take effect any more.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "fmgr.h"
#include "miscadmin.h"
#include "utils/builtins.h"

#include "base/catalog/home_only.h"
#include "base/node/log_format.h"
#include "base/util/attempt.h"
#include "ipc/proposals/proposal_queue.h"
#include "ipc/proposals/turn.h"
#include "log/entries/writeset.h"
#include "replica/apply/in_doubt/verdict_search.h"
#include "transaction/remote/node_check.h"

#define CANCELLATION_BYTES (WRITESET_HEADER_BYTES + WRITESET_PREPARED_BYTES)
#define PROPOSAL_INTERVAL_MS 1000	/* a proposal is dropped if there is no leader or no room */
#define ANSWER_TIMEOUT_MS 5000
#define ANSWER_POLL_MS 10
#define LOGIN_TIMEOUT_MS 5000

PG_FUNCTION_INFO_V1(quorum_commit_verdict);

/* ---- this node's log ---- */

VerdictSearch
verdict_search_begin(PreparedId id, uint64 after_index)
{
	return (VerdictSearch) {.id = id, .after_index = after_index, .read_index = after_index};
}

static bool
is_cancellation_of(const LogItem *item, PreparedId id)
{
	char	   *payload;
	WriteSetHeader header;
	bool		result;

	if (item->length != CANCELLATION_BYTES ||
		(item->verdict != LOG_VERDICT_APPLY && item->verdict != LOG_VERDICT_REJECTED))
		return false;
	payload = chosen_log_read_payload(item);
	result = writeset_peek_header(payload, item->length, &header) && (header.flags & WRITESET_FENCE) != 0 &&
		header.prepared.origin == id.origin && header.prepared.number == id.number;
	pfree(payload);
	return result;
}

static CommitVerdict
read_item(VerdictSearch *search, const LogItem *item, uint64 *index)
{
	PreparedId	id;

	/* A transaction has one entry.  If that is chosen twice, the second counts as a duplicate. */
	if (item->origin == search->id.origin && chosen_log_read_prepared_id(item, &id) &&
		id.number == search->id.number)
	{
		*index = item->index;
		return item->verdict == LOG_VERDICT_APPLY ? COMMIT_ACCEPTED : COMMIT_REJECTED;
	}
	if (!is_cancellation_of(item, search->id))
		return COMMIT_UNDECIDED;
	if (item->verdict == LOG_VERDICT_APPLY || item->reason == CERTIFIER_FENCED)
		return COMMIT_REJECTED;
	if (item->reason == CERTIFIER_TOKEN_COMMITTED)
	{
		*index = item->conflict_index;
		return COMMIT_ACCEPTED;
	}

	/* If the log that was read reaches the certifier's floor, the next cancellation entry decides. */
	search->is_forgotten |= item->reason == CERTIFIER_TOO_OLD && item->conflict_index > search->after_index;
	search->next_proposal = 0;
	return COMMIT_UNDECIDED;
}

static bool
has_quorum(void)
{
	return *(volatile bool *) &QuorumShmem->status.has_quorum && !shmem_node_is_out();
}

static void
propose_cancellation(const VerdictSearch *search)
{
	StringInfoData payload;

	initStringInfo(&payload);
	writeset_put_cancellation(&payload, search->id, search->after_index);
	Assert(payload.len == CANCELLATION_BYTES);
	proposal_submit_note(payload.data, payload.len);
	pfree(payload.data);
}

CommitVerdict
verdict_search_continue(VerdictSearch *search, uint64 *index)
{
	uint64		chosen_index = turn_chosen_index();

	while (search->read_index < chosen_index)
	{
		LogItem		item;
		CommitVerdict verdict;

		CHECK_FOR_INTERRUPTS();
		if (!chosen_log_try_read_item(search->read_index + 1, &item))
		{
			/* Compacted.  Only the certifier can speak for this part, so after_index stays before it. */
			search->read_index = Max(search->read_index + 1, chosen_log_first_held() - 1);
			continue;
		}
		verdict = read_item(search, &item, index);
		if (verdict != COMMIT_UNDECIDED)
			return verdict;
		if (search->after_index == search->read_index)
			search->after_index++;
		search->read_index++;
	}

	/* The entry may be lost, or still on its way.  Only a cancellation entry tells the two apart. */
	if (!search->is_forgotten && search->after_index <= chosen_index && has_quorum() &&
		log_format_in_force() >= LOG_FORMAT_PREPARED_COMMITS &&
		interval_is_due(&search->next_proposal, PROPOSAL_INTERVAL_MS))
		propose_cancellation(search);
	return COMMIT_UNDECIDED;
}

/* ---- answering another server ---- */

static CommitVerdict
await_verdict(PreparedId id, uint64 after_index, uint64 *index)
{
	/* The index is too high if this node lags, or if quorum.force_new_cluster() has left the origin behind. */
	VerdictSearch search = verdict_search_begin(id, Min(after_index, turn_chosen_index()));
	CommitVerdict verdict = verdict_search_continue(&search, index);
	Deadline	deadline = deadline_in_ms(ANSWER_TIMEOUT_MS);

	while (verdict == COMMIT_UNDECIDED && !search.is_forgotten)
	{
		if (!has_quorum() || !wait_until(deadline, ANSWER_POLL_MS, WAIT_OTHER_NODE))
			ereport(ERROR,
					(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
					 errmsg("could not determine the outcome of a prepared transaction"),
					 errdetail("The member that was asked cannot reach a quorum."),
					 errhint("Retry when a majority of the nodes is running.")));
		verdict = verdict_search_continue(&search, index);
	}
	return verdict;
}

/* Returns the index of the transaction's entry, 0 if it never takes effect, or NULL if that is not known. */
Datum
quorum_commit_verdict(PG_FUNCTION_ARGS)
{
	int64		origin = PG_GETARG_INT64(1);
	PreparedId	id = {(uint32) origin, (uint64) PG_GETARG_INT64(2)};
	int64		after_index = PG_GETARG_INT64(3);
	NodeIdentity identity;
	CommitVerdict verdict;
	uint64		index = 0;

	if (origin < 1 || origin > PG_UINT32_MAX || id.number == 0 || after_index < 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("the arguments do not describe a prepared transaction")));
	require_membership(&identity);
	require_home_database("quorum.commit_verdict()");
	if ((uint64) PG_GETARG_INT64(0) != identity.cluster_id)
		PG_RETURN_NULL();
	verdict = await_verdict(id, (uint64) after_index, &index);
	if (verdict == COMMIT_UNDECIDED)
		PG_RETURN_NULL();
	PG_RETURN_INT64(verdict == COMMIT_ACCEPTED ? (int64) index : 0);
}

/* ---- asking members ---- */

void
verdicts_ask_peer(PeerConnection *peer)
{
	ListCell   *cell;

	foreach(cell, prepared_commits_list_undecided())
	{
		const PreparedCommit *commit = lfirst(cell);
		const char *parameters[] = {
			psprintf(INT64_FORMAT, (int64) commit->cluster_id), psprintf("%u", commit->id.origin),
			psprintf(INT64_FORMAT, (int64) commit->id.number), psprintf(UINT64_FORMAT, commit->after_index)
		};
		PeerResult *answer = peer_query(peer, "SELECT quorum.commit_verdict($1, $2, $3, $4)", 4, parameters);
		int64		index;

		if (answer->row_count != 1 || answer->column_count != 1 || answer->rows[0][0] == NULL)
			continue;
		index = pg_strtoint64(answer->rows[0][0]);
		if (index >= 0)
			(void) prepared_commit_decide(commit->id, index > 0 ? COMMIT_ACCEPTED : COMMIT_REJECTED, (uint64) index);
	}
}

static void
ask_peer(void *peer)
{
	verdicts_ask_peer(peer);
}

void
verdicts_ask_members(const NodeStatus *status)
{
	List	   *peers = NIL;
	ListCell   *cell;

	/* A removed node gets no reports, so it cannot tell which members are worth trying. */
	for (int i = 0; i < status->member_count; i++)
		if (status->members[i].node_id != shmem_node_id())
			peers = lappend(peers, peer_begin_login(status->members[i].conninfo,
													psprintf("node \"%s\"", status->members[i].node_name)));
	peer_await_logins(peers, LOGIN_TIMEOUT_MS);
	foreach(cell, peers)
	{
		const char *failure = peer_login_failure(lfirst(cell), LOGIN_TIMEOUT_MS);

		if (failure == NULL)
		{
			ErrorData  *error = attempt_try(ask_peer, lfirst(cell), true);

			failure = error != NULL ? error->message : NULL;
		}
		if (failure != NULL)
			ereport(LOG,
					(errmsg("could not ask a member about a transaction in doubt"),
					 errdetail_internal("%s", failure)));
		peer_close(lfirst(cell));
	}
}
