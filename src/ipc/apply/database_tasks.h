/*
 * database_tasks.h
 *	  The apply worker hands a task to a worker in a tagged database, and waits.
 *
 * A process cannot change databases, so each tagged database (base/catalog/instance.h) that has
 * entries to apply gets a database worker.  It is started on demand, and exits when it has been idle
 * for a minute, or when its slot of max_worker_processes is needed.  There is one task at a time.
 * replica/apply/databases/rounds.c makes the tasks, and database_worker.c carries them out.
 */
#ifndef QUORUM_DATABASE_TASKS_H
#define QUORUM_DATABASE_TASKS_H

#include "postgres.h"

#include "base/node/shmem.h"
#include "base/util/shared_area.h"
#include "ipc/positions/database_positions.h"
#include "log/entries/confirmation.h"

#define TASK_TEXT_BYTES 1024

typedef enum DatabaseTaskKind
{
	TASK_APPLY,					/* apply those of the entries that the database lacks */
	TASK_DRY_RUN,				/* the one entry is a request for confirmation */
	TASK_COPY,					/* replace the contents with a donor's, and report the position */
	TASK_SURVEY					/* report the position, and exit */
} DatabaseTaskKind;

/* What the apply worker needs in order to treat an error as one of its own. */
typedef struct TaskError
{
	int			sqlerrcode;		/* 0: the task has succeeded */
	bool		is_remedied;	/* the worker has changed something, so retry at once */
	bool		name_was_taken;
	char		text[TASK_TEXT_BYTES];	/* for last_error */

	/* as in ErrorData */
	char		message[TASK_TEXT_BYTES];
	char		hint[TASK_TEXT_BYTES];
	bool		needs_update;	/* the error has ERRNAME_NEEDS_UPDATE */
	char		filename[NAMEDATALEN];
} TaskError;

/* The arguments of TASK_COPY (replica/resync/instance_copy.h). */
typedef struct CopyOrder
{
	char		donor_name[NAMEDATALEN];
	char		conninfo[QUORUM_MAX_CONNINFO];
	char		database[NAMEDATALEN];	/* its name on the donor */
	uint32		snapshot_handle;
	bool		is_trial;		/* change nothing, only raise the errors that can be foreseen */
	bool		is_demanded;	/* by a resync, rather than by a lack of log */
	bool		may_drop_local_objects;
} CopyOrder;

typedef struct DatabaseTask
{
	DatabaseTaskKind kind;
	Oid			database;
	NameData	database_name;
	bool		name_was_taken; /* for apply_name_was_taken */
	uint64		failed_index;	/* where apply has stopped, or 0 */
	bool		may_be_parallel;
	int			count;
	uint64		indexes[LONG_ROUND_ENTRIES];
	CopyOrder	copy;

	/* results */
	TaskError	error;
	bool		has_answer;
	ConfirmAnswer answer;
	uint64		position;		/* the last entry that the database has */
	uint64		last_own_commit;	/* the last one that a client committed here */
} DatabaseTask;

typedef enum TaskOutcome
{
	TASK_FINISHED,				/* the task has its results */
	TASK_NO_SLOT,
	TASK_WORKER_ENDED,			/* like the next, but we have asked for it */
	TASK_WORKER_EXITED			/* it may have done a part of the task */
} TaskOutcome;

/* ---- the apply worker ---- */

/*
 * Ends the worker that still has a task because the wait for it was interrupted, or because an
 * earlier apply worker has exited.  Call before anything is applied.
 */
extern void database_task_reclaim(void);

/* Returns the task in shared memory, to be filled in.  It keeps its results until the next call. */
extern DatabaseTask *database_task_new(DatabaseTaskKind kind, Oid database, const char *name);
extern TaskOutcome database_task_run(void);

/* ---- database workers ---- */

/* Takes the worker's slot until the process exits.  Returns false if it is no longer wanted. */
extern bool database_worker_attach(Datum argument);

/* Returns NULL when the worker is to exit. */
extern DatabaseTask *database_task_await(void);
extern void database_task_finish(void);

/* ---- any process ---- */

/* The process that applies the log right now: a database worker, the apply worker, or 0. */
extern int	applier_pid(void);

/*
 * Ends the database worker of that database, or with InvalidOid all of them, and waits until they
 * have released their locks.  A task that is interrupted is retried, by a new worker.
 */
extern void database_workers_stop(Oid database);

/* The caller is about to terminate that database's worker, which is then no fault of its task. */
extern void database_workers_expect_exit(Oid database);

/* For worker_slots_evict().  Returns false if no database worker is idle. */
extern bool database_workers_evict(void);

/* The same for work that can do without the slot: only a worker that has been idle for seconds. */
extern void database_workers_evict_cold(void);

/* Was a worker evicted, or was there no slot for one, within the last minute? */
extern bool database_workers_lack_slots(void);

/* Makes that true.  Also for a streaming worker that has to wait for a slot. */
extern void database_workers_note_lack(void);

extern const SharedArea database_tasks_area;

#endif							/* QUORUM_DATABASE_TASKS_H */
