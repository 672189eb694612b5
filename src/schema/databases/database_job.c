/*
 * database_job.c
 *	  The worker "quorum database job", and its caller; see the header.
 *
 * Locks: those of the function.  The deadlock detector does not see the caller's wait, so the caller
 * must hold no lock that the function needs.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/dsm.h"
#include "storage/ipc.h"

#include "base/node/workers.h"
#include "base/util/wait.h"
#include "base/util/worker_step.h"
#include "ipc/apply/worker_slots.h"
#include "schema/databases/database_job.h"

#define TEXT_SIZE 1024
#define SLOT_POLL_MS 50

typedef struct SharedJob
{
	void		(*function) (void); /* the library is preloaded, so all processes have it here */
	bool		has_ended;
	int			sqlerrcode;		/* 0 after a success */
	char		message[TEXT_SIZE];
	char		detail[TEXT_SIZE];
	char		hint[TEXT_SIZE];
	uint64		argument[FLEXIBLE_ARRAY_MEMBER];
} SharedJob;

const void *database_job_argument = NULL;

/* ---- the worker ---- */

/* The caller's database may have another encoding. */
static void
copy_text(char *target, const char *text)
{
	strlcpy(target, text != NULL ? text : "", TEXT_SIZE);
	for (char *c = target; *c != '\0'; c++)
		if (IS_HIGHBIT_SET(*c))
			*c = '?';
}

void
quorum_database_job_main(Datum argument)
{
	dsm_segment *segment;
	SharedJob *shared;
	ErrorData  *error;

	worker_accept_signals();
	segment = dsm_attach(DatumGetUInt32(argument));
	if (segment == NULL)
		return;					/* the caller has gone */
	shared = dsm_segment_address(segment);
	database_job_argument = shared->argument;
	worker_connect();
	error = worker_try(shared->function, 0);
	if (error != NULL)
	{
		shared->sqlerrcode = error->sqlerrcode;
		copy_text(shared->message, error->message);
		copy_text(shared->detail, error->detail);
		copy_text(shared->hint, error->hint);
	}
	shared->has_ended = true;
}

/* ---- the caller ---- */

static ErrorData *
make_error(int sqlerrcode, const char *message, const char *detail, const char *hint)
{
	ErrorData  *error = palloc0(sizeof(ErrorData));

	error->sqlerrcode = sqlerrcode;
	error->message = pstrdup(message);
	error->detail = detail[0] != '\0' ? pstrdup(detail) : NULL;
	error->hint = hint[0] != '\0' ? pstrdup(hint) : NULL;
	return error;
}

/* Returns NULL if no slot became free. */
static BackgroundWorkerHandle *
start_worker(const DatabaseJob *job, dsm_segment *segment)
{
	Deadline	deadline = deadline_in_ms(job->slot_timeout_ms);
	BackgroundWorkerHandle *handle;

	while (!worker_launch(WORKER_DATABASE_JOB, job->database, UInt32GetDatum(dsm_segment_handle(segment)), &handle))
	{
		/* An evicted worker needs a moment to exit. */
		if (worker_slots_evict())
			deadline = Max(deadline, deadline_in_ms(2 * SLOT_POLL_MS));
		if (!wait_until(deadline, SLOT_POLL_MS, WAIT_TURN))
			return NULL;
	}
	return handle;
}

static void
terminate_worker(int code, Datum handle)
{
	TerminateBackgroundWorker((BackgroundWorkerHandle *) DatumGetPointer(handle));
}

static void
wait_for_worker(BackgroundWorkerHandle *handle)
{
	PG_ENSURE_ERROR_CLEANUP(terminate_worker, PointerGetDatum(handle));
	{
		(void) WaitForBackgroundWorkerShutdown(handle);
	}
	PG_END_ENSURE_ERROR_CLEANUP(terminate_worker, PointerGetDatum(handle));
}

ErrorData *
database_job_run(const DatabaseJob *job)
{
	dsm_segment *segment = dsm_create(sizeof(SharedJob) + job->argument_size, 0);
	SharedJob *shared = memset(dsm_segment_address(segment), 0, sizeof(SharedJob));
	BackgroundWorkerHandle *handle;
	ErrorData  *error = NULL;

	shared->function = job->function;
	if (job->argument_size > 0)
		memcpy(shared->argument, job->argument, job->argument_size);
	handle = start_worker(job, segment);
	if (handle != NULL)
		wait_for_worker(handle);
	if (handle == NULL)
		error = make_error(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED, "out of background worker slots", "",
						   "Increase max_worker_processes.");
	else if (!shared->has_ended)
		error = make_error(ERRCODE_OBJECT_IN_USE, "a background worker exited before it had finished",
						   "", "See the server log.");
	else if (shared->sqlerrcode != 0)
		error = make_error(shared->sqlerrcode, shared->message, shared->detail, shared->hint);
	dsm_detach(segment);
	return error;
}
