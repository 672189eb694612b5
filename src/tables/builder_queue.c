/*
 * builder_queue.c
 *	  See builder_queue.h.  Locks: a private spinlock.
 */
#include "postgres.h"

#include "storage/spin.h"

#include "base/node/database_visit.h"
#include "base/util/wait.h"
#include "tables/builder_queue.h"

#define QUEUE_LENGTH 64

typedef struct Waiting
{
	Oid			database;
	Deadline	due;
} Waiting;

typedef struct BuilderQueue
{
	slock_t		mutex;
	int			count;
	Waiting		items[QUEUE_LENGTH];
} BuilderQueue;

static BuilderQueue *queue = NULL;

static void
initialize_shared(void)
{
	SpinLockInit(&queue->mutex);
}

const SharedArea builder_queue_area = {
	.name = "pg_quorum builder queue",
	.pointer = &queue,
	.size = sizeof(BuilderQueue),
	.initialize = initialize_shared
};

/* Returns the count if the database is not there. */
static int
place_of(Oid database)
{
	int			place = 0;

	while (place < queue->count && queue->items[place].database != database)
		place++;
	return place;
}

void
builder_queue_add(Oid database, int delay_ms)
{
	Deadline	due = deadline_in_ms(delay_ms);
	int			place;

	SpinLockAcquire(&queue->mutex);
	place = place_of(database);
	if (place < queue->count)
		queue->items[place].due = Max(queue->items[place].due, due);
	else if (place < QUEUE_LENGTH)
		queue->items[queue->count++] = (Waiting) {database, due};
	SpinLockRelease(&queue->mutex);
	if (place == QUEUE_LENGTH)
		visit_request(database);
}

Oid
builder_queue_next(void)
{
	int64		now = monotonic_us();
	Oid			database = InvalidOid;

	SpinLockAcquire(&queue->mutex);
	for (int i = 0; i < queue->count && !OidIsValid(database); i++)
		if (queue->items[i].due <= now)
			database = queue->items[i].database;
	SpinLockRelease(&queue->mutex);
	return database;
}

bool
builder_queue_remove(Oid database)
{
	int			place;
	bool		is_there;

	SpinLockAcquire(&queue->mutex);
	place = place_of(database);
	is_there = place < queue->count;
	if (is_there)
		memmove(&queue->items[place], &queue->items[place + 1], (--queue->count - place) * sizeof(Waiting));
	SpinLockRelease(&queue->mutex);
	return is_there;
}
