/*
 * row_waits.c
 *	  Lets the writers of a hot row (ipc/flow/hot_keys.h) take turns across nodes.
 *
 * The statement has found a row, and has not locked it yet.  It claims the row's primary key
 * (ipc/flow/row_claims.h), and waits until this node has applied what the last holder wrote.  The server
 * then finds the row changed by a committed transaction, and goes on as it does on one server.
 *
 * Process: client backend.  Must never do anything but wait.  A wait that ends without a grant leaves the
 * rest to certification.
 *
 * Locks: those of the transaction.  If one of them blocks apply, the lock watcher cancels the wait.
 */
#include "postgres.h"

#include "access/tableam.h"
#include "catalog/namespace.h"
#include "executor/executor.h"
#include "storage/proc.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/catalog/replicated_tables.h"
#include "base/util/compat.h"
#include "base/util/compat_query.h"
#include "base/util/wait.h"
#include "ipc/flow/hot_keys.h"
#include "ipc/flow/row_claims.h"
#include "ipc/proposals/turn.h"
#include "ipc/reads/read_round.h"
#include "transaction/capture/keys/certified_keys.h"
#include "transaction/capture/keys/row_keys.h"
#include "transaction/capture/keys/row_waits.h"

#define MOST_CLAIMS 8			/* of one transaction, since each may cost a round trip */
#define CHECK_INTERVAL_MS 50

/* No node sees a deadlock that includes ordinary locks on another, so a long wait is taken for one. */
#define DEADLOCK_TIMEOUTS 5

/*
 * A transaction that keeps its snapshot fails if the holder before it has changed the row.  Its node keeps
 * the claim for a retry, or a distant node would never win against one that writes all the time.
 */
#define RETRY_MS 250

typedef struct OwnClaim
{
	uint64		hash;
	uint64		ticket;			/* 0: the transaction went on without a claim */
	SubTransactionId subtransaction;
	bool		awaits_retry;
} OwnClaim;

static OwnClaim own_claims[MOST_CLAIMS];
static int	own_count = 0;

/* ---- waiting ---- */

static bool
wait_until_applied(uint64 index, Deadline deadline)
{
	if (turn_applied_index() >= index)
		return true;
	if (turn_chosen_index() < index)
		read_round_ask_for_news();
	read_round_await_index(index);
	while (read_round_poll(&index) != READER_DONE)
		if (!row_claims_are_served() || !wait_until(deadline, CHECK_INTERVAL_MS, WAIT_ROW))
			return false;
	return true;
}

static bool
blocks_local_transaction(void)
{
	TransactionId xid = GetTopTransactionIdIfAny();
	LOCKTAG		tag;

	SET_LOCKTAG_TRANSACTION(tag, xid);
	return TransactionIdIsValid(xid) && LockHasWaiters(&tag, ExclusiveLock, false);
}

/* Returns the index that must be applied before the row is locked. */
static uint64
wait_for_grant(Relation relation, uint64 ticket, Deadline deadline)
{
	Deadline	lock_deadline = LockTimeout > 0 ? deadline_in_ms(LockTimeout) : NO_DEADLINE;
	ClaimState	state;
	uint64		index;

	while ((state = row_claim_state(ticket, &index)) != CLAIM_HELD)
	{
		/* A slow answer is no reason for a lock timeout; only another node's claim is. */
		Deadline	until = state == CLAIM_QUEUED ? Min(deadline, lock_deadline) : deadline;

		if (state == CLAIM_QUEUED && deadline_has_passed(lock_deadline))
			ereport(ERROR,
					(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
					 errmsg("canceling statement due to lock timeout"),
					 errdetail("A transaction on another node is writing the same row of table \"%s\".",
							   RelationGetRelationName(relation)),
					 errhint("Retry the transaction, or raise lock_timeout.")));
		if (!row_claims_are_served() || deadline_has_passed(deadline))
			row_claim_seize(ticket, true);

		/* The nodes ahead may be waiting for a holder on this node that waits for this transaction. */
		if (state == CLAIM_QUEUED && blocks_local_transaction())
			row_claim_seize(ticket, false);
		if (row_claim_state(ticket, &index) == state)
			(void) wait_until(until, CHECK_INTERVAL_MS, WAIT_ROW);
	}
	return index;
}

static void
claim_row(Relation relation, uint64 table_id, TupleTableSlot *row)
{
	Deadline	deadline = deadline_in_ms((int64) DEADLOCK_TIMEOUTS * DeadlockTimeout);
	OwnClaim   *own;
	uint64		hash;
	bool		is_inherited;

	if (!row_keys_row_hash(relation, table_id, row, &hash))
		return;
	hash = certified_key_in_log(hash);
	for (int i = 0; i < own_count; i++)
		if (own_claims[i].hash == hash)
			return;

	/* The coordination services have their own retries, and the release of a lock must not be delayed. */
	if (!key_is_hot(hash) || RelationGetNamespace(relation) == get_namespace_oid("quorum", true))
		return;
	Assert(own_count < MOST_CLAIMS);
	own = &own_claims[own_count++];
	*own = (OwnClaim) {.hash = hash, .subtransaction = GetCurrentSubTransactionId()};

	/* A node that lags catches up first, so that it does not hold the row meanwhile. */
	if (!wait_until_applied(turn_chosen_index(), deadline))
		return;
	own->ticket = row_claim_add(hash, &is_inherited);
	own->awaits_retry = IsolationUsesXactSnapshot() && !is_inherited;
	if (own->ticket != 0)
		(void) wait_until_applied(wait_for_grant(relation, own->ticket, deadline), deadline);
}

/* ---- the rows of statements ---- */

/* Returns the table's ID, or 0 if no row of it can be claimed. */
static uint64
claimable_table(Relation relation)
{
	const ReplicatedTable *table;

	if (own_count == MOST_CLAIMS || !row_claims_are_served() || !hot_keys_exist())
		return 0;
	table = replicated_table_by_relid(RelationGetRelid(relation));
	return table != NULL && table->state == REPLICATED_TABLE_ACTIVE ? table->table_id : 0;
}

void
row_waits_before_write(Relation relation, ItemPointer row)
{
	uint64		table_id = claimable_table(relation);
	TupleTableSlot *slot;

	if (table_id == 0)
		return;
	slot = table_slot_create(relation, NULL);
	if (table_tuple_fetch_row_version(relation, row, SnapshotAny, slot))
		claim_row(relation, table_id, slot);
	ExecDropSingleTupleTableSlot(slot);
}

/* Shared locks claim nothing, or each check of a foreign key to a hot row would cost a round trip. */
void
row_waits_before_lock(LockRowsState *node, TupleTableSlot *result)
{
	ListCell   *cell;

	foreach(cell, node->lr_arowMarks)
	{
		const ExecAuxRowMark *columns = lfirst(cell);
		const ExecRowMark *mark = columns->rowmark;
		bool		is_null;
		Datum		place = ExecGetJunkAttribute(result, columns->ctidAttNo, &is_null);

		if (is_null || mark->waitPolicy != LockWaitBlock ||
			(mark->markType != ROW_MARK_EXCLUSIVE && mark->markType != ROW_MARK_NOKEYEXCLUSIVE))
			continue;

		/* Each partition has a mark, but only one of them has produced the row. */
		if (mark->rti == mark->prti ||
			DatumGetObjectId(ExecGetJunkAttribute(result, columns->toidAttNo, &is_null)) == mark->relid)
			row_waits_before_write(mark->relation, (ItemPointer) DatumGetPointer(place));
	}
}

/* Expressions are not evaluated early, because the row has not passed its triggers and constraints yet. */
static bool
has_plain_arbiters(const ResultRelInfo *target)
{
	for (int i = 0; i < target->ri_NumIndices; i++)
		if (list_member_oid(target->ri_onConflictArbiterIndexes, RelationGetRelid(target->ri_IndexRelationDescs[i])) &&
			(target->ri_IndexRelationInfo[i]->ii_Expressions != NIL || target->ri_IndexRelationInfo[i]->ii_Predicate != NIL))
			return false;
	return true;
}

void
row_waits_before_upsert(ModifyTableState *node, TupleTableSlot *row)
{
	ResultRelInfo *target = node->resultRelInfo;
	Relation	relation = target->ri_RelationDesc;
	uint64		table_id = claimable_table(relation);
	ItemPointerData existing;

	if (table_id == 0)
		return;
	claim_row(relation, table_id, row);
	if (list_member_oid(target->ri_onConflictArbiterIndexes, primary_key_index(relation)))
		return;

	/* The row that will be updated has another primary key than the proposed one. */
	if (target->ri_IndexRelationDescs == NULL)
		ExecOpenIndices(target, true);
	if (has_plain_arbiters(target) && FIND_CONFLICTING_ROW(target, row, node->ps.state, &existing))
		row_waits_before_write(relation, &existing);
}

/* ---- releasing ---- */

static void
drop_claims(SubTransactionId first_subtransaction, bool may_be_retried)
{
	while (own_count > 0 && own_claims[own_count - 1].subtransaction >= first_subtransaction)
	{
		const OwnClaim *own = &own_claims[--own_count];

		if (own->ticket != 0)
			row_claim_drop(own->ticket, may_be_retried && own->awaits_retry ? RETRY_MS : 0);
	}
}

void
row_waits_xact(XactEvent event)
{
	if (event == XACT_EVENT_COMMIT || event == XACT_EVENT_ABORT || event == XACT_EVENT_PREPARE)
		drop_claims(InvalidSubTransactionId, event == XACT_EVENT_ABORT);
}

void
row_waits_subxact(SubXactEvent event, SubTransactionId id, SubTransactionId parent_id)
{
	if (event == SUBXACT_EVENT_ABORT_SUB)
		drop_claims(id, true);
}
