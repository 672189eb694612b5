/*
 * named_sequences.c
 *	  Where the cluster has one writer: the numbers of all its sequences travel by name, also of those that feed no column (sequences.c has the others).
 *
 * nextval() and setval() keep ROW EXCLUSIVE on a sequence to the end of the transaction, however they are called.  So whoever commits asks which locks he has.  The log
 * is told of RESERVED_STEPS more numbers than were drawn, so the next ones need nothing.  Sessions that draw in turns would each find their own reserve used up, so they tell each other
 * of the latest.  A reserve counts only once it is committed, and others draw meanwhile: so it is the larger, the more transactions are committing.
 *
 * A transaction may draw a number and propose nothing: it is rolled back, or its client inserts the row later.  It marks the sequence in shared memory, and the next
 * write set of any session has it.  What was drawn after the writer's last write set, and is used only outside of the database, may come again.
 *
 * Must never move a sequence back, nor fail over one that is missing or somebody else's here.
 *
 * Locks: the spinlocks of marks and reserves; ROW EXCLUSIVE on a sequence that is moved.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_sequence.h"
#include "common/int.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "storage/shmem.h"
#include "storage/spin.h"
#include "utils/fmgrprotos.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

#include "compat.h"
#include "log/named_sequences.h"
#include "log/sequences.h"
#include "shared/own_locks.h"
#include "shared/relcache_callbacks.h"

#define RESERVED_STEPS 32
#define STEPS_PER_COMMITTING 8	/* more for each other transaction that is committing, … */
#define MOST_CROWD_STEPS 1000	/* … up to this, … */
#define MOST_CROWD_SHARE 0.01	/* … and to this part of the numbers that are left: a failover loses the reserve */
#define MAX_MARKS 256			/* beyond that all are taken for marked */
#define SHARED_RESERVES 256		/* a sequence has its place by its number, and may lose it to another one */

typedef struct NamedSequence
{
	Oid			relid;
	int64		increment;
	int64		end;			/* the last number that it can give */
	int64		reserved;		/* the log has it up to there, as far as this session knows */
	bool		is_reserved;
	bool		is_selected;	/* it is in the list of first_selected */
	struct NamedSequence *next_selected;
	int64		put;			/* in the write set that is being committed */
	bool		is_put;
} NamedSequence;

/* Drawn, and not in the log yet. */
typedef struct Marks
{
	slock_t		mutex;
	int			count;			/* MAX_MARKS + 1: all of them */
	Oid			relids[MAX_MARKS];
} Marks;

/* What the last write set with that sequence has put, of whichever session. */
typedef struct Reserve
{
	slock_t		mutex;
	Oid			relid;
	int64		reserved;
} Reserve;

static Marks *marks = NULL;
static Reserve *reserves = NULL;
static NamedSequence *sequences = NULL;	/* by relid */
static int	sequence_count = 0;
static bool are_listed = false;
static NamedSequence *first_selected = NULL;	/* those that the end of this transaction looks at */

Size
named_sequences_shmem_size(void)
{
	return MAXALIGN(sizeof(Marks)) + SHARED_RESERVES * sizeof(Reserve);
}

void
named_sequences_shmem_startup(void)
{
	bool		found;

	marks = ShmemInitStruct("pg_quorum drawn sequences", named_sequences_shmem_size(), &found);
	reserves = (Reserve *) ((char *) marks + MAXALIGN(sizeof(Marks)));
	if (found)
		return;
	memset(marks, 0, named_sequences_shmem_size());
	SpinLockInit(&marks->mutex);
	for (int i = 0; i < SHARED_RESERVES; i++)
		SpinLockInit(&reserves[i].mutex);
}

static int
compare_sequences(const void *left, const void *right)
{
	Oid			a = ((const NamedSequence *) left)->relid;
	Oid			b = ((const NamedSequence *) right)->relid;

	return (a > b) - (a < b);
}

/* NULL: it is no sequence that this session has listed. */
static NamedSequence *
find_sequence(Oid relid)
{
	NamedSequence key = {.relid = relid};

	return sequences == NULL ? NULL : bsearch(&key, sequences, sequence_count, sizeof(NamedSequence), compare_sequences);
}

/* ---- marks ---- */

static void
mark(Oid relid)
{
	bool		is_there = false;

	SpinLockAcquire(&marks->mutex);
	for (int i = 0; i < Min(marks->count, MAX_MARKS); i++)
		is_there |= marks->relids[i] == relid;
	if (!is_there && marks->count < MAX_MARKS)
		marks->relids[marks->count++] = relid;
	else if (!is_there)
		marks->count = MAX_MARKS + 1;
	SpinLockRelease(&marks->mutex);
}

static void
mark_all(void)
{
	SpinLockAcquire(&marks->mutex);
	marks->count = MAX_MARKS + 1;
	SpinLockRelease(&marks->mutex);
}

/* A copy, so that nothing else happens under the spinlock. */
static void
get_marks(Marks *copy)
{
	copy->count = 0;
	if (*(volatile int *) &marks->count == 0)
		return;
	SpinLockAcquire(&marks->mutex);
	copy->count = marks->count;
	memcpy(copy->relids, marks->relids, sizeof(marks->relids));
	SpinLockRelease(&marks->mutex);
}

/* The log has them. */
static void
unmark_put(void)
{
	int			kept = 0;

	if (*(volatile int *) &marks->count == 0)
		return;
	SpinLockAcquire(&marks->mutex);
	if (marks->count > MAX_MARKS)	/* all were put */
		marks->count = 0;
	for (int i = 0; i < marks->count; i++)
	{
		const NamedSequence *sequence = find_sequence(marks->relids[i]);

		if (sequence == NULL || !sequence->is_put)
			marks->relids[kept++] = marks->relids[i];
	}
	marks->count = kept;
	SpinLockRelease(&marks->mutex);
}

/* ---- reserves ---- */

static void
share_reserve(const NamedSequence *sequence)
{
	Reserve    *shared = &reserves[sequence->relid % SHARED_RESERVES];

	SpinLockAcquire(&shared->mutex);
	shared->relid = sequence->relid;
	shared->reserved = sequence->reserved;
	SpinLockRelease(&shared->mutex);
}

/* The shared reserve may be from before a RESTART.  So after each change of the sequence a session first puts one of its own, which replaces it. */
static bool
log_has(const NamedSequence *sequence, int64 value)
{
	Reserve    *shared = &reserves[sequence->relid % SHARED_RESERVES];
	int64		reserved;

	if (!sequence->is_reserved)
		return false;
	SpinLockAcquire(&shared->mutex);
	reserved = shared->relid == sequence->relid ? shared->reserved : sequence->reserved;
	SpinLockRelease(&shared->mutex);
	return sequence_is_at_or_past(reserved, value, sequence->increment);
}

/* ---- which sequences there are ---- */

static void
invalidate_list(Datum argument, int cache, uint32 hash)
{
	are_listed = false;
}

/* TRUNCATE may have started it again, which leaves pg_sequence as it is. */
static void
invalidate_reserve(Datum argument, Oid relid)
{
	NamedSequence *sequence = find_sequence(relid);

	if (sequence != NULL)
		sequence->is_reserved = false;
	for (int i = 0; relid == InvalidOid && i < sequence_count; i++)
		sequences[i].is_reserved = false;
}

static void
add_sequence(Form_pg_sequence form, int *capacity)
{
	if (sequence_count == *capacity)
	{
		*capacity = *capacity == 0 ? 16 : *capacity * 2;
		sequences = sequences == NULL ? MemoryContextAlloc(CacheMemoryContext, (Size) *capacity * sizeof(NamedSequence))
			: repalloc(sequences, (Size) *capacity * sizeof(NamedSequence));
	}
	memset(&sequences[sequence_count], 0, sizeof(NamedSequence));
	sequences[sequence_count].relid = form->seqrelid;
	sequences[sequence_count].increment = form->seqincrement;
	sequences[sequence_count].end = form->seqincrement > 0 ? form->seqmax : form->seqmin;
	sequence_count++;
}

static void
read_sequences(void)
{
	int			capacity = 0;
	Relation	relation = table_open(SequenceRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(relation, InvalidOid, false, NULL, 0, NULL);
	HeapTuple	tuple;

	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		add_sequence((Form_pg_sequence) GETSTRUCT(tuple), &capacity);
	systable_endscan(scan);
	table_close(relation, AccessShareLock);
	if (sequences != NULL)
		qsort(sequences, sequence_count, sizeof(NamedSequence), compare_sequences);
}

static void
forget_sequences(void)
{
	if (sequences != NULL)
		pfree(sequences);
	sequences = first_selected = NULL;
	sequence_count = 0;
	are_listed = false;
}

static void
list_sequences(void)
{
	static bool is_registered = false;

	if (are_listed)
		return;
	if (!is_registered)
	{
		CacheRegisterSyscacheCallback(SEQRELID, invalidate_list, (Datum) 0);
		relcache_callback_add(invalidate_reserve);
	}
	is_registered = true;
	forget_sequences();
	are_listed = true;			/* before the scan: what is changed meanwhile makes it false again */
	PG_TRY();
	{
		read_sequences();
	}
	PG_CATCH();
	{
		forget_sequences();
		PG_RE_THROW();
	}
	PG_END_TRY();
}

/* ---- which of them a transaction has to do with ---- */

static bool
is_sequence(Oid relid)
{
	return find_sequence(relid) != NULL;
}

static void
select_sequence(Oid relid)
{
	NamedSequence *sequence = find_sequence(relid);

	if (sequence == NULL || sequence->is_selected)
		return;
	sequence->is_selected = true;
	sequence->next_selected = first_selected;
	first_selected = sequence;
}

static void
select_none(void)
{
	for (; first_selected != NULL; first_selected = first_selected->next_selected)
		first_selected->is_selected = first_selected->is_put = false;
}

static void
select_drawn(void)
{
	select_none();
	if (sequences != NULL)
		own_locks_visit(RowExclusiveLock, is_sequence, select_sequence);
}

static void
select_marked(void)
{
	Marks		marked;

	get_marks(&marked);
	if (marked.count > MAX_MARKS)
		for (int i = 0; i < sequence_count; i++)
			select_sequence(sequences[i].relid);
	else
		for (int i = 0; i < marked.count; i++)
			select_sequence(marked.relids[i]);
}

/* ---- writing ---- */

static void
put_text(StringInfo buffer, const char *text)
{
	pq_sendint32(buffer, strlen(text));
	appendBinaryStringInfo(buffer, text, strlen(text));
}

/* False: it is temporary, or gone. */
static bool
put_sequence(StringInfo buffer, const NamedSequence *sequence)
{
	HeapTuple	tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(sequence->relid));
	Form_pg_class form;
	bool		is_permanent;

	if (!HeapTupleIsValid(tuple))
		return false;
	form = (Form_pg_class) GETSTRUCT(tuple);
	is_permanent = form->relpersistence != RELPERSISTENCE_TEMP;
	if (is_permanent)
	{
		pq_sendbyte(buffer, WRITESET_NAMED_SEQUENCE);
		pq_sendint64(buffer, 0);
		put_text(buffer, get_namespace_name(form->relnamespace));
		put_text(buffer, NameStr(form->relname));
		put_text(buffer, GetUserNameFromId(form->relowner, false));
		pq_sendint64(buffer, sequence->put);
	}
	ReleaseSysCache(tuple);
	return is_permanent;
}

static int64
crowd_steps(const NamedSequence *sequence, int64 value, int committing)
{
	double		steps_left = ((double) sequence->end - (double) value) / (double) sequence->increment;
	double		steps = Min(committing * STEPS_PER_COMMITTING, MOST_CROWD_STEPS);

	return (int64) Max(0, Min(steps, steps_left * MOST_CROWD_SHARE));
}

/* Some steps further than it is; the number itself where these would lead over the end. */
static int64
reserve(int64 value, int64 increment, int64 steps)
{
	int64		distance;
	int64		goal;

	if (pg_mul_s64_overflow(increment, steps, &distance) || pg_add_s64_overflow(value, distance, &goal))
		return value;
	return goal;
}

uint32
named_sequences_put(StringInfo buffer, int committing)
{
	uint32		count = 0;

	list_sequences();
	select_drawn();
	select_marked();
	for (NamedSequence *sequence = first_selected; sequence != NULL; sequence = sequence->next_selected)
	{
		int64		value;

		if (!sequence_last_value(sequence->relid, &value) || log_has(sequence, value))
			continue;
		sequence->put = reserve(value, sequence->increment, RESERVED_STEPS + crowd_steps(sequence, value, committing));
		sequence->is_put = put_sequence(buffer, sequence);
		count += sequence->is_put ? 1 : 0;
	}
	return count;
}

bool
named_sequence_put(StringInfo buffer, Oid relid)
{
	NamedSequence sequence = {.relid = relid};

	return sequence_last_value(relid, &sequence.put) && put_sequence(buffer, &sequence);
}

void
named_sequences_committed(void)
{
	if (!are_listed)
		return;
	unmark_put();
	for (NamedSequence *sequence = first_selected; sequence != NULL; sequence = sequence->next_selected)
	{
		if (!sequence->is_put)
			continue;
		sequence->reserved = sequence->put;
		sequence->is_reserved = true;
		share_reserve(sequence);
	}
	select_none();
}

void
named_sequences_note_drawn(bool may_look_up)
{
	if (may_look_up)
		list_sequences();
	else if (sequences == NULL)
		mark_all();				/* it may have drawn from any of them */
	select_drawn();
	for (const NamedSequence *sequence = first_selected; sequence != NULL; sequence = sequence->next_selected)
		mark(sequence->relid);
}

/* ---- reading ---- */

void
named_sequence_apply(WriteSetReader *reader)
{
	char	   *schema_name = writeset_read_text(reader);
	char	   *name = writeset_read_text(reader);
	char	   *owner = writeset_read_text(reader);
	int64		goal = (int64) writeset_read_u64(reader);
	Oid			schema = get_namespace_oid(schema_name, true);
	Oid			relid = OidIsValid(schema) ? get_relname_relid(name, schema) : InvalidOid;

	if (OidIsValid(relid))
		sequence_move_to(relid, owner, goal);
}
