/*
 * outcome.c
 *	  quorum.outcome(): what became of a transaction, by its token.
 *
 * Runs in a client backend of any node.  Must never call a transaction rejected that could still be committed: if the log does not tell yet, an entry
 * that fences the token makes sure that it tells from then on.  Nor one that may have been committed before what is remembered of tokens: of a token that
 * a client chose that is only known if nothing is forgotten, or if the caller says behind which index of the log its first attempt can stand.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/pg_type.h"
#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/builtins.h"

#include "base/catalog/home_only.h"
#include "base/node/commit_token.h"
#include "base/node/shmem.h"
#include "base/util/error_names.h"
#include "base/util/internal_query.h"
#include "ipc/proposals/proposal_queue.h"
#include "ipc/proposals/turn.h"
#include "log/entries/chosen_log.h"
#include "log/entries/token_rows.h"
#include "log/entries/writeset.h"
#include "transaction/capture/capture.h"
#include "transaction/remote/node_check.h"

PG_FUNCTION_INFO_V1(quorum_outcome);

#define BLOCK_ENTRIES 64		/* read forwards, as the chosen log is read ahead; the blocks backwards */

typedef struct Outcome
{
	bool		is_known;
	bool		is_committed;
	bool		is_forgotten;	/* it may have stood in what this node no longer holds, or what certification no longer remembers */
	uint64		log_index;		/* 0: none */
} Outcome;

static void
report_no_token(const char *token)
{
	ereport(ERROR,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
			 errmsg("invalid transaction token \"%s\"", token),
			 errdetail("A token has 1 to %d bytes.", COMMIT_TOKEN_MAX_LENGTH),
			 errhint("Use the token from the error with SQLSTATE 08007, or the one that was set with SET LOCAL quorum.token.")));
}

/*
 * An older start of the origin: the token's one begins later in the log.  Proposals of an older start that come after those of a newer one, because
 * they were under way for long, are duplicates to the core: they say nothing.
 */
static bool
is_older(const LogItem *item, const ProposalToken *token)
{
	return item->origin == token->origin && item->incarnation < token->incarnation && item->verdict != LOG_VERDICT_DUPLICATE;
}

/* One whose verdict is "duplicate" has its fate under another index. */
static bool
is_fate(const LogItem *item, const ProposalToken *token)
{
	return item->origin == token->origin && item->incarnation == token->incarnation && item->sequence == token->sequence &&
		(item->verdict == LOG_VERDICT_APPLY || item->verdict == LOG_VERDICT_REJECTED);
}

/* Its random part is in the entry, and beside the verdict: whoever does not know that knows no token. */
static void
check_nonce(const LogItem *item, const ProposalToken *token)
{
	char	   *payload;
	WriteSetHeader header;

	if (item->index < chosen_log_first_held())
	{
		if (item->nonce != 0 && item->nonce != token->nonce)
			report_no_token(commit_token_text(token));
		return;
	}
	payload = chosen_log_read_payload(item);
	if (!writeset_peek_header(payload, item->length, &header) || (header.flags & WRITESET_NONCE) == 0 ||
		header.token != token->nonce)
		report_no_token(commit_token_text(token));
	pfree(payload);
}

/* One block, forwards.  False: nothing before it needs to be looked at. */
static bool
look_into_block(const ProposalToken *token, uint64 first, uint64 end, Outcome *outcome)
{
	bool		go_on = true;

	for (uint64 index = first; index < end; index++)
	{
		LogItem		item;

		if (!chosen_log_try_read_outcome(index, &item))
		{
			outcome->is_forgotten = true;
			continue;
		}
		if (is_older(&item, token))
		{
			go_on = false;
			outcome->is_forgotten = false;
		}
		if (!is_fate(&item, token))
			continue;
		check_nonce(&item, token);
		outcome->is_known = true;
		outcome->is_committed = item.verdict == LOG_VERDICT_APPLY;
		outcome->log_index = index;
	}
	return go_on && !outcome->is_known && !outcome->is_forgotten;
}

/* In what this node knows to be chosen, backwards to where the token's transaction can stand. */
static Outcome
look_into_log(const ProposalToken *token)
{
	uint64		begin = token->after_index + 1;
	uint64		end = turn_chosen_index() + 1;
	Outcome		outcome = {0};
	bool		go_on = true;

	while (end > begin && go_on)
	{
		uint64		first = end - begin > BLOCK_ENTRIES ? end - BLOCK_ENTRIES : begin;

		CHECK_FOR_INTERRUPTS();
		go_on = look_into_block(token, first, end, &outcome);
		end = first;
	}
	if (!outcome.is_known && outcome.is_forgotten)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the outcome of that transaction is no longer known to this node"),
				 errdetail("This node's log begins at index " UINT64_FORMAT ", and the transaction may be older.", chosen_log_first_held()),
				 errhint("Ask a node that holds more of the log. If there is none, check the tables for "
						 "the transaction's changes.")));
	outcome.is_forgotten = false;
	return outcome;
}

/* The usual 25006 says that "the transaction was not committed", which the caller would take for the answer. */
static uint64
propose_fence(uint64 hash, bool is_chosen, CertifierVerdict *verdict)
{
	MemoryContext context = CurrentMemoryContext;
	uint64		index = 0;

	PG_TRY();
	{
		index = gate_propose_fence(hash, is_chosen, verdict);
	}
	PG_CATCH();
	{
		ErrorData  *error;

		if (geterrcode() != ERRCODE_READ_ONLY_SQL_TRANSACTION)
			PG_RE_THROW();
		MemoryContextSwitchTo(context);
		error = CopyErrorData();
		FlushErrorState();
		if (error_has_name(error, ERRNAME_NOT_COMMITTED))
		{
			error->message = pstrdup("could not determine the outcome of the transaction: this node cannot reach a quorum");
			error->constraint_name = NULL;
		}
		ReThrowError(error);
	}
	PG_END_TRY();
	return index;
}

/* Everything before the fence is known here once it is. */
static Outcome
fence_proposal(const ProposalToken *token, uint64 hash)
{
	CertifierVerdict verdict;
	Outcome		outcome;

	(void) propose_fence(hash, false, &verdict);
	outcome = look_into_log(token);
	outcome.is_known = true;
	return outcome;
}

/* From such an index would follow that nothing is forgotten. */
static void
report_no_index(uint64 after_index)
{
	ereport(ERROR,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
			 errmsg("log index " UINT64_FORMAT " was not chosen before the transaction was tried", after_index),
			 errdetail("The log has not reached that index yet."),
			 errhint("Use the index from the error with SQLSTATE 08007, or chosen_index of quorum.status "
					 "from before the first attempt.")));
}

/* One that was fenced before is rejected at once, though the table may not be as far yet. */
static void
wait_for(uint64 log_index)
{
	Oid			types[1] = {INT8OID};
	Datum		values[1] = {Int64GetDatum((int64) log_index)};

	(void) internal_query_value("SELECT quorum.wait_for($1)", 1, types, values);
}

/*
 * Certification remembers what the newest tokens were committed with, the table all of them for days; a transaction that was rejected leaves no trace.  That the token was fenced
 * before does not tell more: it may have been committed and forgotten before that.  The floor is at least what it was at the fence's verdict.
 */
static Outcome
fence_client_token(uint64 hash, uint64 after_index, bool *is_other)
{
	CertifierVerdict verdict;
	Outcome		outcome = {.is_known = true};
	TokenRow	row;
	uint64		fence_index = propose_fence(hash, true, &verdict);

	if (after_index >= fence_index)
		report_no_index(after_index);
	if (verdict.reason == CERTIFIER_TOKEN_COMMITTED)
	{
		outcome.is_committed = true;
		outcome.log_index = verdict.conflict_index;
		*is_other = token_entry_is_other(outcome.log_index);
		return outcome;
	}
	if (verdict.reason == CERTIFIER_FENCED)
		wait_for(verdict.conflict_index);
	outcome.is_committed = token_rows_find(hash, &row) && row.is_committed;
	if (outcome.is_committed)
	{
		outcome.log_index = row.log_index;
		*is_other = token_row_is_other(&row);
	}
	else
		outcome.is_forgotten = after_index < token_rows_floor();
	return outcome;
}

static void
check_token(const char *token)
{
	if (token[0] == '\0' || strlen(token) > COMMIT_TOKEN_MAX_LENGTH)
		report_no_token(token);
}

static const char *
outcome_name(const Outcome *outcome)
{
	if (outcome->is_committed)
		return "committed";
	return outcome->is_forgotten ? "unknown" : "rejected";
}

/* Of a client's own token the caller may say behind which index its first attempt can stand; NULL: nothing is said. */
static uint64
get_after_index(FunctionCallInfo fcinfo)
{
	if (PG_ARGISNULL(1))
		return 0;
	if (PG_GETARG_INT64(1) < 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("log index must not be negative")));
	return (uint64) PG_GETARG_INT64(1);
}

/* The caller's own transaction was not committed with it; but somebody who asks for another role is not to be told that nothing was. */
static Outcome
somebody_elses(void)
{
	Outcome		outcome = {.is_known = true, .is_forgotten = true};

	ereport(NOTICE,
			(errmsg("a transaction of another role has been committed with this token"),
			 errdetail("No transaction of role \"%s\" was or will be committed with this token.", GetUserNameFromId(GetSessionUserId(), false))));
	return outcome;
}

/* Neither "committed" nor "rejected" is true.  Released programs look at their tables after "unknown". */
static Outcome
partly_committed(uint64 log_index)
{
	ereport(WARNING,
			(errmsg("only the replicated changes of the transaction were committed"),
			 errdetail("Its local changes were rolled back when its COMMIT failed."),
			 errhint("Repeat the local changes on the server that ran the transaction.")));
	return (Outcome) {.is_known = true, .is_forgotten = true, .log_index = log_index};
}

/* An administrator asks for what a client was told; a client for its own. */
static bool
may_ask_for_others(void)
{
	Oid			admin = get_role_oid("quorum_admin", true);

	return superuser() || (OidIsValid(admin) && has_privs_of_role(GetUserId(), admin));
}

Datum
quorum_outcome(PG_FUNCTION_ARGS)
{
	char	   *token_text;
	NodeIdentity identity;
	ProposalToken token;
	Outcome		outcome;
	bool		is_other = false;
	TupleDesc	row_type;
	Datum		values[2];
	bool		nulls[2] = {false, false};

	if (PG_ARGISNULL(0))
		PG_RETURN_NULL();
	token_text = text_to_cstring(PG_GETARG_TEXT_PP(0));
	check_token(token_text);
	require_membership(&identity);
	if (!commit_token_parse(token_text, &token))
	{
		require_home_database("an idempotency key");
		outcome = fence_client_token(commit_token_hash(token_text), get_after_index(fcinfo), &is_other);
		if (outcome.is_committed && is_other && !may_ask_for_others())
			outcome = somebody_elses();
	}
	else
	{
		outcome = look_into_log(&token);
		if (!outcome.is_known)
			outcome = fence_proposal(&token, commit_token_hash(token_text));
		if (outcome.is_committed && token.lost_local_changes)
			outcome = partly_committed(outcome.log_index);
	}
	turn_note_told(outcome.log_index);
	if (get_call_result_type(fcinfo, NULL, &row_type) != TYPEFUNC_COMPOSITE)
		elog(ERROR, "return type must be a row type");
	values[0] = CStringGetTextDatum(outcome_name(&outcome));
	values[1] = Int64GetDatum((int64) outcome.log_index);
	nulls[1] = outcome.log_index == 0;
	PG_RETURN_DATUM(HeapTupleGetDatum(heap_form_tuple(BlessTupleDesc(row_type), values, nulls)));
}
