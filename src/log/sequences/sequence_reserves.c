/*
 * sequence_reserves.c
 *	  The shared memory of sequence_reserves.h, and the size of a reserve.
 */
#include "postgres.h"

#include <math.h>

#include "access/xact.h"
#include "access/xlog.h"
#include "common/int.h"
#include "miscadmin.h"
#include "port/atomics.h"
#include "storage/lmgr.h"
#include "storage/spin.h"

#include "base/catalog/instance.h"
#include "base/util/internal_query.h"
#include "base/util/worker_step.h"
#include "log/sequences/interleaving.h"
#include "log/sequences/sequence_place.h"
#include "log/sequences/sequence_reserves.h"
#include "log/sequences/sequences.h"

#define RESERVE_SLOTS 2039		/* a prime, since the OIDs of sequences are often evenly spaced */
#define DATABASE_STRIDE 613		/* keeps apart the sequences of databases with adjacent OIDs */
#define MAX_MARKS 1024

#define RESERVED_STEPS 32
#define MAX_EXTRA_STEPS 1000
#define MAX_EXTRA_FRACTION 0.01 /* of the values that are left: a failover skips the reserve */

typedef struct ReserveSlot
{
	slock_t		mutex;
	Reserve		reserve;
} ReserveSlot;

typedef struct SharedSequences
{
	pg_atomic_uint64 generation;
	slock_t		marks_mutex;
	int			mark_count;
	uint32		marks_added;	/* may wrap around */
	SequenceMark marks[MAX_MARKS];
	ReserveSlot slots[RESERVE_SLOTS];
} SharedSequences;

static SharedSequences *shared = NULL;

static void
initialize_shared(void)
{
	pg_atomic_init_u64(&shared->generation, 0);
	SpinLockInit(&shared->marks_mutex);
	for (int i = 0; i < RESERVE_SLOTS; i++)
		SpinLockInit(&shared->slots[i].mutex);
}

const SharedArea sequence_reserves_area = {
	.name = "pg_quorum sequence reserves",
	.pointer = &shared,
	.size = sizeof(SharedSequences),
	.initialize = initialize_shared
};

/* ---- reserves ---- */

static ReserveSlot *
slot_of(Oid sequence)
{
	return &shared->slots[(sequence + (uint64) MyDatabaseId * DATABASE_STRIDE) % RESERVE_SLOTS];
}

bool
reserve_keys_equal(const ReserveKey *left, const ReserveKey *right)
{
	return left->database == right->database && left->sequence == right->sequence &&
		left->file == right->file && left->scope == right->scope && left->term == right->term &&
		left->generation == right->generation;
}

Reserve
sequence_reserve_get(Oid sequence)
{
	ReserveSlot *slot = slot_of(sequence);
	Reserve		reserve;

	SpinLockAcquire(&slot->mutex);
	reserve = slot->reserve;
	SpinLockRelease(&slot->mutex);
	return reserve;
}

void
sequence_reserve_publish(const Reserve *reserve, int64 increment)
{
	ReserveSlot *slot = slot_of(reserve->key.sequence);

	/* Transactions commit in any order, so a larger reserve may be there already. */
	SpinLockAcquire(&slot->mutex);
	if (!reserve_keys_equal(&slot->reserve.key, &reserve->key) ||
		sequence_is_at_or_past(reserve->up_to, slot->reserve.up_to, increment))
		slot->reserve = *reserve;
	SpinLockRelease(&slot->mutex);
}

void
sequence_reserve_drop(Oid sequence)
{
	ReserveSlot *slot = slot_of(sequence);

	SpinLockAcquire(&slot->mutex);
	if (slot->reserve.key.database == MyDatabaseId && slot->reserve.key.sequence == sequence)
		slot->reserve.key.sequence = InvalidOid;
	SpinLockRelease(&slot->mutex);
}

void
sequence_reserves_drop_all(void)
{
	pg_atomic_fetch_add_u64(&shared->generation, 1);
}

uint64
sequence_reserves_generation(void)
{
	pg_memory_barrier();		/* the caller's nextval() comes first */
	return pg_atomic_read_u64(&shared->generation);
}

/* ---- marks ---- */

/* The caller holds the mutex.  Returns MAX_MARKS if there is no room. */
static int
place_for_mark(bool may_evict)
{
	int			i = 0;

	if (shared->mark_count < MAX_MARKS)
		return shared->mark_count++;
	if (!may_evict)
		return MAX_MARKS;

	/* The marks of a database that no longer commits would otherwise take the room for good. */
	while (i < MAX_MARKS && shared->marks[i].database == MyDatabaseId)
		i++;
	return i;
}

void
sequence_mark(Oid relid, bool is_set)
{
	bool		may_evict = instance_is_replicated();
	int			i = 0;

	SpinLockAcquire(&shared->marks_mutex);
	while (i < shared->mark_count &&
		   (shared->marks[i].relid != relid || shared->marks[i].database != MyDatabaseId))
		i++;
	if (i < shared->mark_count)
		shared->marks[i].is_set |= is_set;
	else if ((i = place_for_mark(may_evict)) < MAX_MARKS)
	{
		shared->marks[i] = (SequenceMark) {MyDatabaseId, relid, is_set};
		shared->marks_added++;
	}
	SpinLockRelease(&shared->marks_mutex);
}

List *
sequence_marks_take(void)
{
	static uint32 seen_added = 0;
	SequenceMark *marks;
	List	   *list = NIL;
	bool		keeps_others;
	int			count = 0;
	int			kept = 0;

	/* Marks of other databases may stay for long, and must not cost every commit a search. */
	if (*(volatile int *) &shared->mark_count == 0 ||
		*(volatile uint32 *) &shared->marks_added == seen_added)
		return NIL;
	keeps_others = instance_is_replicated();
	marks = palloc(sizeof(shared->marks));
	SpinLockAcquire(&shared->marks_mutex);
	for (int i = 0; i < shared->mark_count; i++)
	{
		if (shared->marks[i].database == MyDatabaseId)
			marks[count++] = shared->marks[i];
		else if (keeps_others)
			shared->marks[kept++] = shared->marks[i];
	}
	shared->mark_count = kept;
	seen_added = shared->marks_added;
	SpinLockRelease(&shared->marks_mutex);
	for (int i = 0; i < count; i++)
		list = lappend(list, &marks[i]);
	return list;
}

/* ---- the size of a reserve ---- */

int64
sequence_reserve_steps(const FormData_pg_sequence *definition, int64 value, int extra_steps)
{
	int64		last = definition->seqincrement > 0 ? definition->seqmax : definition->seqmin;
	double		steps_left = ((double) last - (double) value) / (double) definition->seqincrement;

	return RESERVED_STEPS + (int64) Max(0, Min(Min(extra_steps, MAX_EXTRA_STEPS), steps_left * MAX_EXTRA_FRACTION));
}

/* A reserve that began at an earlier value ends no later than one that begins at this one. */
static bool
skip_reserve(SequencePlace *place, void *context)
{
	const FormData_pg_sequence *definition = context;
	int64		increment = definition->seqincrement;
	double		all_steps = ((double) definition->seqmax - (double) definition->seqmin) / fabs((double) increment);
	int64		end;

	if (!place->is_called || all_steps < RESERVED_STEPS)
		return false;
	if (pg_mul_s64_overflow(increment, sequence_reserve_steps(definition, place->value, MAX_EXTRA_STEPS), &end) ||
		pg_add_s64_overflow(place->value, end, &end))
		end = increment > 0 ? PG_INT64_MAX : PG_INT64_MIN;
	place->value = Max(definition->seqmin, Min(definition->seqmax, end));
	return true;
}

/* An interleaved sequence is left alone, because the new member gets a share of its own. */
void
sequence_reserves_skip(void)
{
	ListCell   *cell;

	worker_begin_transaction();
	foreach(cell, internal_query_oids("SELECT seqrelid FROM pg_sequence"))
	{
		Oid			sequence = lfirst_oid(cell);
		SequenceScope scope = sequence_scope(sequence);
		FormData_pg_sequence definition;

		if (scope == SEQUENCE_LOCAL || scope == SEQUENCE_OF_LOCAL_TABLE)
			continue;
		LockRelationOid(sequence, RowExclusiveLock);
		if (sequence_definition(sequence, &definition) && !sequence_is_interleaved(&definition))
		{
			(void) sequence_place_change(sequence, skip_reserve, &definition);
			UnlockRelationOid(sequence, RowExclusiveLock);
		}
		UnlockRelationOid(sequence, RowExclusiveLock);	/* there may be more than the lock table holds */
	}

	/* A rollback does not undo this, and a commit might wait for a synchronous standby of the copy's source. */
	XLogFlush(XactLastRecEnd);
	AbortCurrentTransaction();
}
