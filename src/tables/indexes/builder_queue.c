/*
 * builder_queue.c
 *	  See builder_queue.h.  Locks: a private spinlock, which the static functions expect to be held.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/spin.h"

#include "base/node/database_visit.h"
#include "base/util/wait.h"
#include "tables/indexes/builder_queue.h"

#define QUEUE_LENGTH 128
#define HOME_TASKS 2			/* always fit into the queue, since nobody visits that database */

typedef struct Waiting
{
	BuilderTask task;
	Deadline	due;
} Waiting;

typedef struct BuilderQueue
{
	slock_t		mutex;
	int			count;
	Waiting		items[QUEUE_LENGTH + HOME_TASKS];
	Builder		builders[MOST_BUILDERS];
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

Builder *
builder_at(int place)
{
	return &queue->builders[place];
}

static bool
is_same(BuilderTask one, BuilderTask other)
{
	return one.database == other.database && one.vacuums == other.vacuums;
}

/* Returns the count if the task is not there. */
static int
place_of(BuilderTask task)
{
	int			place = 0;

	while (place < queue->count && !is_same(queue->items[place].task, task))
		place++;
	return place;
}

static bool
take_if_due(BuilderTask task, int64 now)
{
	int			place = place_of(task);

	if (place == queue->count || queue->items[place].due > now)
		return false;
	memmove(&queue->items[place], &queue->items[place + 1], (--queue->count - place) * sizeof(Waiting));
	return true;
}

static bool
is_running(BuilderTask task)
{
	for (int i = 0; i < MOST_BUILDERS; i++)
		if (queue->builders[i].pid != 0 && is_same(queue->builders[i].task, task))
			return true;
	return false;
}

/* A builder can be blocked for hours, so most worker slots are left to apply and to the clients. */
static bool
has_room(bool vacuums)
{
	int			running = 0;

	for (int i = 0; i < MOST_BUILDERS; i++)
		running += queue->builders[i].pid != 0 && queue->builders[i].task.vacuums == vacuums;
	return running == 0 || running < Min(max_worker_processes / 4 - 1, MOST_BUILDERS / 2);
}

void
builder_queue_add(BuilderTask task, int delay_ms)
{
	Deadline	due = deadline_in_ms(delay_ms);
	bool		fits = true;
	int			place;

	SpinLockAcquire(&queue->mutex);
	place = place_of(task);
	if (place < queue->count)
		queue->items[place].due = Max(queue->items[place].due, due);
	else if (place < QUEUE_LENGTH || !OidIsValid(task.database))
		queue->items[queue->count++] = (Waiting) {task, due};
	else
		fits = false;
	Assert(queue->count <= (int) lengthof(queue->items));
	SpinLockRelease(&queue->mutex);
	if (!fits)
		visit_request(task.database);
}

static const Waiting *
first_without_builder(bool vacuums, int64 now)
{
	for (const Waiting *item = queue->items; item < queue->items + queue->count; item++)
		if (item->task.vacuums == vacuums && item->due <= now && !is_running(item->task))
			return item;
	return NULL;
}

bool
builder_queue_next(BuilderTask *task)
{
	int64		now = monotonic_us();
	const Waiting *found;

	SpinLockAcquire(&queue->mutex);
	found = has_room(false) ? first_without_builder(false, now) : NULL;
	if (found == NULL && has_room(true))
		found = first_without_builder(true, now);
	if (found != NULL)
		*task = found->task;
	SpinLockRelease(&queue->mutex);
	return found != NULL;
}

bool
builder_queue_has_room(void)
{
	bool		result;

	SpinLockAcquire(&queue->mutex);
	result = has_room(false);
	SpinLockRelease(&queue->mutex);
	return result;
}

Builder *
builder_queue_begin(BuilderTask task)
{
	int64		now = monotonic_us();
	Builder    *builder = NULL;

	SpinLockAcquire(&queue->mutex);
	if (!is_running(task) && has_room(task.vacuums) && take_if_due(task, now))
	{
		for (builder = queue->builders; builder->pid != 0; builder++)
			;
		Assert(builder < queue->builders + MOST_BUILDERS);	/* has_room() gives each kind half */
		builder->task = task;
		builder->database = builder->table = InvalidOid;
		builder->pid = MyProcPid;
	}
	SpinLockRelease(&queue->mutex);
	return builder;
}

bool
builder_queue_repeat(const Builder *builder)
{
	int64		now = monotonic_us();
	bool		repeats;

	SpinLockAcquire(&queue->mutex);
	repeats = first_without_builder(builder->task.vacuums, now) == NULL && take_if_due(builder->task, now);
	SpinLockRelease(&queue->mutex);
	return repeats;
}

void
builder_queue_end(Builder *builder)
{
	SpinLockAcquire(&queue->mutex);
	Assert(builder->pid == MyProcPid);
	builder->pid = 0;
	SpinLockRelease(&queue->mutex);
}
