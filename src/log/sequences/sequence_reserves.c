/*
 * sequence_reserves.c
 *	  The shared memory of sequence_reserves.h.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "port/atomics.h"
#include "storage/spin.h"

#include "log/sequences/sequence_reserves.h"
#include "log/sequences/sequences.h"

#define RESERVE_SLOTS 2039		/* a prime, since the OIDs of sequences are often evenly spaced */
#define MAX_MARKS 1024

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
	return &shared->slots[sequence % RESERVE_SLOTS];
}

bool
reserve_keys_equal(const ReserveKey *left, const ReserveKey *right)
{
	return left->sequence == right->sequence && left->file == right->file &&
		left->scope == right->scope && left->term == right->term &&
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
	if (slot->reserve.key.sequence == sequence)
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

void
sequence_mark(Oid relid, bool is_set)
{
	int			i = 0;

	SpinLockAcquire(&shared->marks_mutex);
	while (i < shared->mark_count &&
		   (shared->marks[i].relid != relid || shared->marks[i].database != MyDatabaseId))
		i++;
	if (i < shared->mark_count)
		shared->marks[i].is_set |= is_set;
	else if (i < MAX_MARKS)
		shared->marks[shared->mark_count++] = (SequenceMark) {MyDatabaseId, relid, is_set};
	SpinLockRelease(&shared->marks_mutex);
}

List *
sequence_marks_take(void)
{
	SequenceMark *marks;
	List	   *list = NIL;
	int			count;

	if (*(volatile int *) &shared->mark_count == 0)
		return NIL;
	marks = palloc(sizeof(shared->marks));
	SpinLockAcquire(&shared->marks_mutex);
	count = shared->mark_count;
	memcpy(marks, shared->marks, (Size) count * sizeof(SequenceMark));
	shared->mark_count = 0;
	SpinLockRelease(&shared->marks_mutex);
	for (int i = 0; i < count; i++)
		if (marks[i].database == MyDatabaseId)
			list = lappend(list, &marks[i]);
	return list;
}
