/*
 * token_promise.c
 *	  Before a transaction with a token of its client's is proposed: has one with that token been committed, or given up?  Process: client backend.
 *
 * Must never let a transaction be proposed that may be a retry of one that is forgotten, as far as its client says when the first attempt was.
 *
 * Locks: those of the transaction.
 */
#include "postgres.h"

#include "storage/lmgr.h"

#include "base/catalog/home_only.h"
#include "base/catalog/service_tables.h"
#include "base/node/commit_token.h"
#include "base/node/config.h"
#include "base/node/log_format.h"
#include "base/node/shmem.h"
#include "ipc/proposals/proposal_queue.h"
#include "ipc/proposals/turn.h"
#include "log/entries/token_memory.h"
#include "log/entries/token_rows.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/keys/certified_keys.h"
#include "transaction/commit/conflict_report.h"

void		(*token_promise_on_use) (void) = NULL;

/* Of the transaction that is being committed: no entry up to here has its token.  0: nothing is known of that. */
static uint64 looked_up_to = 0;

static void
report_forgotten(uint64 floor, uint64 stated)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("whether a transaction with the token \"%s\" has been committed is no longer known", quorum_token),
			 errdetail("Tokens are retained from log index " UINT64_FORMAT " on, but the first attempt "
					   "may be as early as just after index " UINT64_FORMAT ". This transaction was not "
					   "committed.", floor + 1, stated),
			 errhint("Check the tables for the transaction's changes. If they are missing, retry with another token.")));
}

/*
 * An index that is not chosen here yet need not be wrong, if another node told it.  But nothing follows from it: what this node has applied, and so the
 * transaction's base, is below it anyway.
 */
static void
check_first_attempt(void)
{
	uint64		stated = config_token_after_index();
	uint64		floor = token_rows_floor();

	if (stated != 0 && stated <= turn_chosen_index() && stated < floor)
		report_forgotten(floor, stated);
}

/* The index is read first: what is applied is visible. */
static void
look_up(void)
{
	uint64		applied_index = turn_applied_index();
	Oid			relid = token_rows_relid();
	TokenRow	row;

	if (!OidIsValid(relid))
		return;
	LockRelationOid(relid, RowExclusiveLock);	/* before the transaction has its turn, in which it must not wait for others */
	certified_keys_note_table(relid);
	if (token_rows_find(commit_token_hash(quorum_token), &row))
	{
		pg_atomic_fetch_add_u64(&QuorumShmem->counters.transactions_rejected, 1);
		conflict_report_token(&row);
	}
	looked_up_to = applied_index;
}

void
token_promise_check(void)
{
	looked_up_to = 0;
	if (quorum_token[0] == '\0')
		return;
	require_home_database("quorum.token");
	if (node_has_started())
		token_promise_on_use();
	check_first_attempt();
	look_up();
	if (token_memory_needs_fence())
		gate_put_fence_of_nothing();
}

uint64
token_promise_highest_base(void)
{
	return looked_up_to != 0 ? looked_up_to : PG_UINT64_MAX;
}

uint64
token_promise_after_index(void)
{
	return looked_up_to;
}
