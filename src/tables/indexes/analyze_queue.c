/*
 * analyze_queue.c
 *	  The queues of tables to analyze and to vacuum; see the header.
 *
 * Each queue is a directory with an empty file for each table, named by its OID.  So it survives a
 * restart, and holds a table at most once however often it is requested.  The builder renames a file
 * before it begins, which keeps a request that arrives meanwhile, and removes it at the end, which
 * keeps the request if the builder has to give way to apply.  Nothing is synced: a power cut can
 * lose a request, which costs only the quality of plans, or some space.
 *
 * Locks: those of ANALYZE and VACUUM.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "access/xact.h"
#include "catalog/namespace.h"
#include "commands/vacuum.h"
#include "common/pg_prng.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "parser/parse_node.h"
#include "pgstat.h"
#include "storage/bufmgr.h"
#include "storage/fd.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "base/catalog/own_database.h"
#include "base/catalog/replicated_schemas.h"
#include "base/util/compat.h"
#include "base/util/owner_privileges.h"
#include "base/util/run_sql.h"
#include "base/util/worker_cleanup.h"
#include "tables/indexes/analyze_queue.h"

#define BEGUN_SUFFIX ".begun"

/* The builder looks for indexes to build, which are more urgent, after that many tables. */
#define TABLES_PER_BATCH 16

typedef struct Queue
{
	const char *directory;
	const char *command;

	/* OIDs, in TopMemoryContext.  Those of an aborted transaction stay, which does no harm. */
	List	   *uncommitted;
} Queue;

static Queue to_analyze = {"analyze", "ANALYZE"};
static Queue to_vacuum = {"vacuum", "VACUUM"};

static void
add(Queue *queue, Oid relid)
{
	MemoryContext old_context = MemoryContextSwitchTo(TopMemoryContext);

	queue->uncommitted = lappend_oid(queue->uncommitted, relid);
	MemoryContextSwitchTo(old_context);
}

void
analyze_queue_add(Oid relid)
{
	add(&to_analyze, relid);
}

void
analyze_queue_apply(WriteSetReader *reader, WriteSetOperation kind)
{
	Oid			schema = get_namespace_oid(writeset_read_text(reader), true);
	Oid			relid = get_relname_relid(writeset_read_text(reader), schema);

	if (OidIsValid(relid))
		add(kind == WRITESET_VACUUM ? &to_vacuum : &to_analyze, relid);
}

void
analyze_queue_add_parents(void)
{
	SqlResult	parents;

	if (!database_capture_is_complete())
		return;
	parents = sql_execute("SELECT oid FROM pg_class WHERE relhassubclass AND relkind IN ('r', 'p')",
						  (SqlOptions) {.flags = SQL_AS_SUPERUSER | SQL_LATEST_SNAPSHOT});
	for (uint64 i = 0; i < parents.row_count; i++)
		if (relation_has_replicated_schema((Oid) sql_number(&parents, i, 0)))
			analyze_queue_add((Oid) sql_number(&parents, i, 0));
	sql_result_free(&parents);
}

/* ---- the files ---- */

static const char *
queue_directory(const Queue *queue)
{
	static char path[MAXPGPATH];

	return own_database_directory(path, queue->directory);
}

static char *
make_path(char *path, const Queue *queue, Oid relid, const char *suffix)
{
	snprintf(path, MAXPGPATH, "%s/%u%s", queue_directory(queue), relid, suffix);
	return path;
}

static bool
write_requests(Queue *queue)
{
	char		path[MAXPGPATH];
	ListCell   *cell;

	if (queue->uncommitted == NIL)
		return false;
	(void) MakePGDirectory(queue_directory(queue));	/* if that fails, so does the next step */
	foreach(cell, queue->uncommitted)
	{
		int			file = BasicOpenFile(make_path(path, queue, lfirst_oid(cell), ""), O_WRONLY | O_CREAT);

		if (file >= 0)
			close(file);
		else
			ereport(WARNING,
					(errcode_for_file_access(),
					 errmsg("could not create file \"%s\": %m", path),
					 errhint("Run %s on this node.", queue->command)));
	}
	list_free(queue->uncommitted);
	queue->uncommitted = NIL;
	return true;
}

bool
analyze_queue_note_commit(void)
{
	bool		has_analyze = write_requests(&to_analyze);

	return write_requests(&to_vacuum) || has_analyze;
}

/* Returns how many OIDs it has stored. */
static int
read_queue(const Queue *queue, Oid *relids, int most)
{
	DIR		   *directory = AllocateDir(queue_directory(queue));
	struct dirent *file;
	int			count = 0;

	if (directory == NULL && errno == ENOENT)
		return 0;
	while (count < most && (file = ReadDirExtended(directory, queue_directory(queue), LOG)) != NULL)
	{
		char	   *suffix;
		Oid			relid = (Oid) strtoul(file->d_name, &suffix, 10);

		if (OidIsValid(relid) && (suffix[0] == '\0' || strcmp(suffix, BEGUN_SUFFIX) == 0))
			relids[count++] = relid;
	}
	FreeDir(directory);
	return count;
}

bool
analyze_queue_is_empty(void)
{
	Oid			relid;

	return read_queue(&to_analyze, &relid, 1) == 0 && !analyze_queue_has_vacuum();
}

bool
analyze_queue_has_vacuum(void)
{
	Oid			relid;

	return read_queue(&to_vacuum, &relid, 1) > 0;
}

/* Returns false if there is no new request, but only one that an earlier builder has begun. */
static bool
begin_request(const Queue *queue, Oid relid)
{
	char		path[MAXPGPATH];
	char		begun[MAXPGPATH];

	if (rename(make_path(path, queue, relid, ""), make_path(begun, queue, relid, BEGUN_SUFFIX)) == 0)
		return true;
	if (errno != ENOENT)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not rename file \"%s\" to \"%s\": %m", path, begun)));
	return false;
}

static void
end_request(const Queue *queue, Oid relid)
{
	char		begun[MAXPGPATH];

	if (unlink(make_path(begun, queue, relid, BEGUN_SUFFIX)) != 0 && errno != ENOENT)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not remove file \"%s\": %m", begun)));
}

/* ---- the builder ---- */

/* A table that has been dropped is skipped.  Partitions are in the queue by themselves. */
static void
analyze(Oid relid)
{
	VacuumParams parameters = {.options = VACOPT_ANALYZE, .log_analyze_min_duration = -1};

	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	XactReadOnly = true;		/* what the owner's functions write would not be captured */
	PushActiveSnapshot(GetTransactionSnapshot());
	pgstat_report_activity(STATE_RUNNING, psprintf("analyzing the table with OID %u", relid));
	analyze_rel(relid, NULL, &parameters, NIL, false, GetAccessStrategy(BAS_VACUUM));
	PopActiveSnapshot();
	CommitTransactionCommand();
}

/* An expression or a foreign server may fail every time, so a failed table is not tried again. */
static void
log_failure(const char *activity, Oid relid)
{
	HOLD_INTERRUPTS();
	errcontext("%s the table with OID %u", activity, relid);
	EmitErrorReport();
	worker_clean_up();
	FlushErrorState();
	owner_privileges_forget_failed_function();
	RESUME_INTERRUPTS();
}

void
analyze_or_log(Oid relid)
{
	PG_TRY();
	{
		analyze(relid);
	}
	PG_CATCH();
	{
		log_failure("analyzing", relid);
	}
	PG_END_TRY();
	pgstat_report_activity(STATE_IDLE, NULL);
}

bool
analyze_queue_work(void)
{
	Oid			relids[TABLES_PER_BATCH];
	int			count = read_queue(&to_analyze, relids, TABLES_PER_BATCH);

	for (int i = 0; i < count; i++)
	{
		(void) begin_request(&to_analyze, relids[i]);
		analyze_or_log(relids[i]);
		end_request(&to_analyze, relids[i]);
	}
	return count > 0;
}

/*
 * Takes VACUUM's lock for the session, if it is free.  A process that queued behind our request would check
 * for a deadlock only once, maybe before we have the lock, and so would never make us give way.
 */
static bool
lock_for_vacuum(Oid relid)
{
	bool		is_locked;

	StartTransactionCommand();
	is_locked = ConditionalLockRelationOid(relid, ShareUpdateExclusiveLock);
	if (is_locked)
		LockRelationIdForSession(&(LockRelId) {relid, MyDatabaseId}, ShareUpdateExclusiveLock);
	CommitTransactionCommand();
	return is_locked;
}

/* VACUUM commits several times, and keeps what must outlast that in PortalContext. */
static void
vacuum_table(Oid relid, bool may_truncate)
{
	VacuumStmt *statement;

	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	MemoryContextSwitchTo(PortalContext);
	pgstat_report_activity(STATE_RUNNING, psprintf("vacuuming the table with OID %u", relid));
	statement = makeNode(VacuumStmt);
	statement->is_vacuumcmd = true;
	statement->rels = list_make1(makeVacuumRelation(NULL, relid, NIL));

	/* Parallel workers would take the slots that apply needs. */
	statement->options = list_make1(makeDefElem("parallel", (Node *) makeInteger(0), -1));
	if (!may_truncate)
		statement->options = lappend(statement->options, makeDefElem("truncate", (Node *) makeInteger(0), -1));
	ExecVacuum(make_parsestate(NULL), statement, true);
	CommitTransactionCommand();
	UnlockRelationIdForSession(&(LockRelId) {relid, MyDatabaseId}, ShareUpdateExclusiveLock);	/* or an abort does */
}

static void
vacuum_or_log(Oid relid, bool may_truncate)
{
	MemoryContext caller_context = CurrentMemoryContext;

	PortalContext = AllocSetContextCreate(TopMemoryContext, "quorum vacuum", ALLOCSET_DEFAULT_SIZES);
	PG_TRY();
	{
		vacuum_table(relid, may_truncate);
	}
	PG_CATCH();
	{
		log_failure("vacuuming", relid);
	}
	PG_END_TRY();
	MemoryContextSwitchTo(caller_context);
	MemoryContextDelete(PortalContext);
	PortalContext = NULL;
	pgstat_report_activity(STATE_IDLE, NULL);
}

bool
analyze_queue_vacuum(void (*announce) (Oid relid))
{
	Oid			relids[TABLES_PER_BATCH];
	int			count = read_queue(&to_vacuum, relids, TABLES_PER_BATCH);

	/* Begin at random, or a table that is requested again and again could starve the others. */
	uint64		first = pg_prng_uint32(&pg_global_prng_state);

	for (int i = 0; i < count; i++)
	{
		Oid			relid = relids[(first + i) % count];

		if (!lock_for_vacuum(relid))
			continue;

		/*
		 * Truncation takes an exclusive lock, so on a busy table apply would end every attempt at
		 * that point.  A second attempt therefore leaves the empty pages in place.
		 */
		announce(relid);
		vacuum_or_log(relid, begin_request(&to_vacuum, relid));
		announce(InvalidOid);
		end_request(&to_vacuum, relid);
		return true;
	}
	return false;
}
