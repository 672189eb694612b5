/*
 * upkeep_request.c
 *	  When the worker "quorum databases" is due; see the header.
 *
 * Locks: a private spinlock.
 */
#include "postgres.h"

#include <unistd.h>

#include "storage/fd.h"
#include "storage/spin.h"

#include "base/node/upkeep_request.h"
#include "base/node/workers.h"
#include "base/util/wait.h"

typedef struct UpkeepShared
{
	slock_t		mutex;
	Deadline	due;			/* NO_DEADLINE: nothing is requested */
	bool		is_running;
} UpkeepShared;

static UpkeepShared *shared = NULL;
static bool is_wanted_at_end = false;

static void
initialize_shared(void)
{
	SpinLockInit(&shared->mutex);
	shared->due = access(UPKEEP_DIRECTORY, F_OK) == 0 ? 0 : NO_DEADLINE;
}

const SharedArea upkeep_request_area = {
	.name = "pg_quorum database upkeep",
	.pointer = &shared,
	.size = sizeof(UpkeepShared),
	.initialize = initialize_shared
};

/* ---- requests ---- */

static void
create_directory(const char *path, const char *parent)
{
	if (MakePGDirectory(path) == 0)
		fsync_fname(parent, true);
	else if (errno != EEXIST)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not create directory \"%s\": %m", path)));
}

void
upkeep_request_at_end(void)
{
	create_directory("pg_quorum", ".");
	create_directory(UPKEEP_DIRECTORY, "pg_quorum");
	is_wanted_at_end = true;
}

pg_attribute_hot void
upkeep_request_xact(XactEvent event)
{
	if (!is_wanted_at_end || (event != XACT_EVENT_COMMIT && event != XACT_EVENT_ABORT))
		return;
	is_wanted_at_end = false;
	upkeep_request(0);
}

void
upkeep_request(int delay_ms)
{
	Deadline	due = deadline_in_ms(delay_ms);

	SpinLockAcquire(&shared->mutex);
	shared->due = Min(shared->due, due);
	SpinLockRelease(&shared->mutex);
	(void) upkeep_start_if_due();
}

/* The request stays until a worker takes it, so a start that fails is repeated. */
bool
upkeep_start_if_due(void)
{
	Deadline	due;

	SpinLockAcquire(&shared->mutex);
	due = shared->is_running ? NO_DEADLINE : shared->due;
	SpinLockRelease(&shared->mutex);
	return !deadline_has_passed(due) || worker_launch(WORKER_DATABASE_UPKEEP, InvalidOid, (Datum) 0, NULL);
}

/* ---- the worker ---- */

bool
upkeep_begin(void)
{
	bool		was_running;

	SpinLockAcquire(&shared->mutex);
	was_running = shared->is_running;
	shared->is_running = true;
	SpinLockRelease(&shared->mutex);
	return !was_running;
}

bool
upkeep_take_request(void)
{
	int64		now = monotonic_us();
	bool		is_due;

	SpinLockAcquire(&shared->mutex);
	is_due = shared->due <= now;
	if (is_due)
		shared->due = NO_DEADLINE;
	SpinLockRelease(&shared->mutex);
	return is_due;
}

void
upkeep_end(void)
{
	SpinLockAcquire(&shared->mutex);
	shared->is_running = false;
	SpinLockRelease(&shared->mutex);
}
