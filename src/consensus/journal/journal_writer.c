/*
 * journal_writer.c
 *	  The thread that makes the journal durable; see journal_writer.h.
 *
 * PostgreSQL is not thread-safe.  So this thread blocks all signals and runs only journal_disk.c,
 * which makes nothing but system calls.  Failures are passed to the worker, which raises them.  The
 * thread ends with its process, and the postmaster sees the exit only after the thread's last write
 * has finished, so two writers never run at once.
 *
 * Invariants
 *	 1. is_durable is set only after disk_write_batch() has succeeded for the whole batch.
 *	 2. After a failure the writer does nothing more.
 *
 * Locks: the writer's mutex protects the fields that follow it.  It is never held during a write.
 */
#include "postgres.h"

#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <unistd.h>

#include "port/atomics.h"
#include "storage/fd.h"
#include "utils/memutils.h"

#include "consensus/journal/journal_writer.h"

#define STACK_BYTES (256 * 1024)

struct JournalWriter
{
	JournalDisk *disk;			/* belongs to the thread, unless that is idle */
	int			pipe[2];		/* carries one byte for each notification */
	pg_atomic_uint32 notified_count;	/* bytes written to the pipe, or about to be */
	uint32		read_count;		/* bytes read from the pipe */
	sem_t		work;			/* posted once for each batch */
	pthread_t	thread;

	pthread_mutex_t mutex;
	const JournalBatch *batch;	/* the batch to make durable, or NULL */
	bool		is_durable;		/* the batch is durable and not yet taken back */
	uint64		given_batches;	/* a batch may arrive during the previous chore */
	uint64		finished_batches;	/* batches whose chores are done too */
	uint64		total_bytes;
	JournalFailure failure;

	/* Only logged: a full disk, for example, becomes an error when the segment is needed. */
	JournalFailure preparation_failure;

	bool		preparation_has_failed; /* the last attempt failed; do not log repeats */
};

/* ---- the thread ---- */

/* The pipe never fills: there are at most three notifications between two reads by the worker. */
static void
notify_worker(JournalWriter *writer)
{
	ssize_t		written;

	pg_atomic_fetch_add_u32(&writer->notified_count, 1);
	do
		written = write(writer->pipe[1], "", 1);
	while (written < 0 && errno == EINTR);
}

static const JournalBatch *
await_batch(JournalWriter *writer)
{
	const JournalBatch *batch;

	while (sem_wait(&writer->work) != 0)
		;						/* no signal is handled here, but a debugger may interrupt it */
	pthread_mutex_lock(&writer->mutex);
	batch = writer->batch;
	pthread_mutex_unlock(&writer->mutex);
	return batch;
}

static void
count_finished(JournalWriter *writer)
{
	writer->finished_batches++;
	writer->total_bytes = writer->disk->total_bytes;
}

/* Hands the batch back to the worker.  The thread must not touch it afterwards. */
static void
note_durable(JournalWriter *writer, bool has_chore)
{
	pthread_mutex_lock(&writer->mutex);
	writer->is_durable = true;
	if (!has_chore)
		count_finished(writer);
	pthread_mutex_unlock(&writer->mutex);
	notify_worker(writer);
}

static void
note_failure(JournalWriter *writer, const JournalFailure *failure)
{
	pthread_mutex_lock(&writer->mutex);
	writer->failure = *failure;
	pthread_mutex_unlock(&writer->mutex);
	notify_worker(writer);
}

static void
note_finished(JournalWriter *writer, const JournalFailure *preparation_failure)
{
	bool		has_failed = preparation_failure->what != NULL;
	bool		is_news;

	pthread_mutex_lock(&writer->mutex);
	count_finished(writer);
	is_news = has_failed && !writer->preparation_has_failed;
	if (is_news)
		writer->preparation_failure = *preparation_failure;
	writer->preparation_has_failed = has_failed;
	pthread_mutex_unlock(&writer->mutex);
	if (is_news)
		notify_worker(writer);
}

/* Writes a batch and does its chore.  Returns false, with *failure set, if the thread must stop. */
static bool
process_batch(JournalWriter *writer, const JournalBatch *batch, JournalFailure *failure)
{
	JournalChore chore = disk_chore_of(batch);
	JournalFailure preparation_failure = {NULL};
	bool		has_chore;

	if (!disk_write_batch(writer->disk, batch, failure))
		return false;
	has_chore = disk_is_chore_due(writer->disk, &chore);
	note_durable(writer, has_chore);
	if (!has_chore)
		return true;
	disk_read_ahead(writer->disk, &chore);
	if (!disk_drop_segments(writer->disk, &chore, failure))
		return false;

	/* Preparation can be retried, but a failed sync cannot: the kernel may have lost the data. */
	if (!disk_prepare_next(writer->disk, &chore, &preparation_failure) && preparation_failure.is_sync)
	{
		*failure = preparation_failure;
		return false;
	}
	note_finished(writer, &preparation_failure);
	return true;
}

static void *
run(void *argument)
{
	JournalWriter *writer = argument;
	JournalFailure failure;

	while (process_batch(writer, await_batch(writer), &failure))
		;
	note_failure(writer, &failure);
	return NULL;
}

/* ---- the worker ---- */

static void
check(int error, const char *what)
{
	if (error == 0)
		return;
	errno = error;
	ereport(ERROR,
			(errcode(ERRCODE_INSUFFICIENT_RESOURCES),
			 errmsg("could not %s for the journal's writer: %m", what)));
}

/* The thread inherits the mask, so that no signal is ever handled in it. */
static void
start_thread(JournalWriter *writer)
{
	pthread_attr_t attributes;
	sigset_t	all;
	sigset_t	before;
	int			error;

	sigfillset(&all);
	check(pthread_attr_init(&attributes), "set attributes");
	check(pthread_attr_setstacksize(&attributes, STACK_BYTES), "set the size of the stack");
	check(pthread_sigmask(SIG_SETMASK, &all, &before), "block signals");
	error = pthread_create(&writer->thread, &attributes, run, writer);
	check(pthread_sigmask(SIG_SETMASK, &before, NULL), "unblock signals");
	check(error, "start a thread");
	pthread_attr_destroy(&attributes);
}

JournalWriter *
journal_writer_start(JournalDisk *disk)
{
	JournalWriter *writer = MemoryContextAllocZero(TopMemoryContext, sizeof(JournalWriter));

	writer->disk = disk;
	writer->total_bytes = disk->total_bytes;
	ReserveExternalFD();
	ReserveExternalFD();
	check(pipe(writer->pipe) == 0 && fcntl(writer->pipe[0], F_SETFL, O_NONBLOCK) == 0 ? 0 : errno, "create a pipe");
	check(pthread_mutex_init(&writer->mutex, NULL), "create a mutex");
	check(sem_init(&writer->work, 0, 0) == 0 ? 0 : errno, "create a semaphore");
	pg_atomic_init_u32(&writer->notified_count, 0);
	start_thread(writer);
	return writer;
}

pgsocket
journal_writer_socket(const JournalWriter *writer)
{
	return writer->pipe[0];
}

void
journal_writer_give(JournalWriter *writer, const JournalBatch *batch)
{
	pthread_mutex_lock(&writer->mutex);
	Assert(writer->batch == NULL);
	writer->batch = batch;
	writer->given_batches++;
	pthread_mutex_unlock(&writer->mutex);
	sem_post(&writer->work);
}

bool
journal_writer_is_idle(JournalWriter *writer)
{
	bool		is_idle;

	pthread_mutex_lock(&writer->mutex);
	is_idle = writer->finished_batches == writer->given_batches;
	pthread_mutex_unlock(&writer->mutex);
	return is_idle;
}

static void
report(const JournalFailure *failure, int elevel)
{
	if (failure->what != NULL)
		segment_report(failure, elevel);
}

bool
journal_writer_take_back(JournalWriter *writer)
{
	char		news[16];
	ssize_t		length;
	bool		is_durable;
	JournalFailure failure;
	JournalFailure preparation_failure;

	if (pg_atomic_read_u32(&writer->notified_count) == writer->read_count)
		return false;			/* the usual case; saves a system call */
	length = read(writer->pipe[0], news, sizeof(news));
	if (length <= 0)
		return false;
	writer->read_count += (uint32) length;
	pthread_mutex_lock(&writer->mutex);
	is_durable = writer->is_durable;
	if (is_durable)
		writer->batch = NULL;
	writer->is_durable = false;
	failure = writer->failure;
	preparation_failure = writer->preparation_failure;
	writer->preparation_failure.what = NULL;
	pthread_mutex_unlock(&writer->mutex);
	report(&failure, ERROR);
	report(&preparation_failure, LOG);
	return is_durable;
}

uint64
journal_writer_total_bytes(JournalWriter *writer)
{
	uint64		total_bytes;

	pthread_mutex_lock(&writer->mutex);
	total_bytes = writer->total_bytes;
	pthread_mutex_unlock(&writer->mutex);
	return total_bytes;
}

uint64
journal_writer_finished_batches(JournalWriter *writer)
{
	uint64		finished_batches;

	pthread_mutex_lock(&writer->mutex);
	finished_batches = writer->finished_batches;
	pthread_mutex_unlock(&writer->mutex);
	return finished_batches;
}
