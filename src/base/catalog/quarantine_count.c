/*
 * quarantine_count.c
 *	  See quarantine_count.h.
 *
 * Must never show fewer tables than are quarantined.  So if more databases have some than there are
 * places, the node stays quarantined until the server restarts.
 *
 * Locks: QuorumShmem->lock.
 */
#include "postgres.h"

#include "base/catalog/own_database.h"
#include "base/catalog/quarantine_count.h"
#include "base/node/shmem.h"

#define PLACES 64
#define OVERFLOW_TEXT "tables in too many databases to count: restart this node after repairing them"

typedef struct DatabaseCount
{
	Oid			database;		/* InvalidOid: the home database */
	uint32		count;			/* 0: the place is free */
	char		text[sizeof(QuorumShmem->quarantine)];
} DatabaseCount;

typedef struct QuarantineCounts
{
	bool		has_overflowed;
	DatabaseCount places[PLACES];
} QuarantineCounts;

static QuarantineCounts *shared = NULL;

const SharedArea quarantine_count_area = {
	.name = "pg_quorum quarantine count",
	.pointer = &shared,
	.size = sizeof(QuarantineCounts)
};

/* The database's place, or else a free one, or else NULL. */
static DatabaseCount *
find_place(Oid database)
{
	DatabaseCount *unused = NULL;

	for (DatabaseCount *place = shared->places; place < shared->places + PLACES; place++)
		if (place->count != 0 && place->database == database)
			return place;
		else if (place->count == 0 && unused == NULL)
			unused = place;
	return unused;
}

static void
append_text(const char *text)
{
	char	   *all = QuorumShmem->quarantine;

	strlcat(all, all[0] == '\0' ? "quarantined " : "; ", sizeof(QuorumShmem->quarantine));
	strlcat(all, text, sizeof(QuorumShmem->quarantine));
}

static void
set_count(Oid database, uint32 count, const char *text)
{
	DatabaseCount *place;
	uint32		total;

	LWLockAcquire(QuorumShmem->lock, LW_EXCLUSIVE);
	place = find_place(database);
	if (place != NULL)
	{
		place->database = database;
		place->count = count;
		strlcpy(place->text, text != NULL ? text : "", sizeof(place->text));
	}
	else if (count != 0)
		shared->has_overflowed = true;

	QuorumShmem->quarantine[0] = '\0';
	total = shared->has_overflowed ? 1 : 0;
	if (shared->has_overflowed)
		append_text(OVERFLOW_TEXT);
	for (place = shared->places; place < shared->places + PLACES; place++)
		if (place->count != 0)
		{
			total += place->count;
			append_text(place->text);
		}
	pg_atomic_write_u32(&QuorumShmem->quarantined_tables, total);
	LWLockRelease(QuorumShmem->lock);
	shmem_wake_consensus();		/* it must not lead, nor stay out, for longer than needed */
}

void
quarantine_count_set(uint32 count, const char *text)
{
	set_count(own_tagged_database(), count, text);
}

void
quarantine_count_prune(void)
{
	for (int i = 0; i < PLACES; i++)
	{
		Oid			database;

		LWLockAcquire(QuorumShmem->lock, LW_SHARED);
		database = shared->places[i].count != 0 ? shared->places[i].database : InvalidOid;
		LWLockRelease(QuorumShmem->lock);
		if (OidIsValid(database) && database_is_no_longer_replicated(database))
			set_count(database, 0, NULL);
	}
}
