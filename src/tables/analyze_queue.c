/*
 * analyze_queue.c
 *	  The queue of tables to analyze; see the header.
 *
 * The queue is a directory with an empty file for each table, named by its OID.  So it survives a
 * restart, and holds a table at most once however often it is requested.  The builder renames a file
 * before it begins, which keeps a request that arrives meanwhile, and removes it at the end, which
 * keeps the request if the builder has to give way to apply.  Nothing is synced: a power cut can
 * lose a request, which costs only the quality of plans.
 *
 * Locks: those of ANALYZE.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "access/xact.h"
#include "catalog/namespace.h"
#include "commands/vacuum.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/bufmgr.h"
#include "storage/fd.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "base/catalog/own_database.h"
#include "base/catalog/replicated_schemas.h"
#include "base/util/owner_rights.h"
#include "base/util/run_sql.h"
#include "base/util/worker_cleanup.h"
#include "tables/analyze_queue.h"

#define BEGUN_SUFFIX ".begun"

/* The builder looks for indexes to build, which are more urgent, after that many tables. */
#define TABLES_AT_ONCE 16

/* OIDs, in TopMemoryContext.  Those of an aborted transaction stay; analyzing them does no harm. */
static List *uncommitted = NIL;

void
analyze_queue_add(Oid relid)
{
	MemoryContext old_context = MemoryContextSwitchTo(TopMemoryContext);

	uncommitted = lappend_oid(uncommitted, relid);
	MemoryContextSwitchTo(old_context);
}

void
analyze_queue_apply(WriteSetReader *reader)
{
	Oid			schema = get_namespace_oid(writeset_read_text(reader), true);
	Oid			relid = get_relname_relid(writeset_read_text(reader), schema);

	if (OidIsValid(relid))
		analyze_queue_add(relid);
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
queue_directory(void)
{
	static char path[MAXPGPATH];

	return own_database_directory(path, "analyze");
}

static char *
make_path(char *path, Oid relid, const char *suffix)
{
	snprintf(path, MAXPGPATH, "%s/%u%s", queue_directory(), relid, suffix);
	return path;
}

bool
analyze_queue_note_commit(void)
{
	char		path[MAXPGPATH];
	ListCell   *cell;

	if (uncommitted == NIL)
		return false;
	(void) MakePGDirectory(queue_directory());	/* if that fails, so does the next step */
	foreach(cell, uncommitted)
	{
		int			file = BasicOpenFile(make_path(path, lfirst_oid(cell), ""), O_WRONLY | O_CREAT);

		if (file >= 0)
			close(file);
		else
			ereport(WARNING,
					(errcode_for_file_access(),
					 errmsg("could not create file \"%s\": %m", path),
					 errhint("Run ANALYZE on this node.")));
	}
	list_free(uncommitted);
	uncommitted = NIL;
	return true;
}

/* Returns how many OIDs it has stored. */
static int
read_queue(Oid *relids, int most)
{
	DIR		   *directory = AllocateDir(queue_directory());
	struct dirent *file;
	int			count = 0;

	if (directory == NULL && errno == ENOENT)
		return 0;
	while (count < most && (file = ReadDirExtended(directory, queue_directory(), LOG)) != NULL)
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

	return read_queue(&relid, 1) == 0;
}

/* ---- the builder ---- */

/* A table that has been dropped is skipped.  Partitions are in the queue by themselves. */
static void
analyze(Oid relid)
{
	VacuumParams parameters = {.options = VACOPT_ANALYZE, .log_min_duration = -1};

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
void
analyze_or_log(Oid relid)
{
	PG_TRY();
	{
		analyze(relid);
	}
	PG_CATCH();
	{
		HOLD_INTERRUPTS();
		errcontext("analyzing the table with OID %u", relid);
		EmitErrorReport();
		worker_clean_up();
		FlushErrorState();
		owner_rights_forget_failed_function();
		RESUME_INTERRUPTS();
	}
	PG_END_TRY();
	pgstat_report_activity(STATE_IDLE, NULL);
}

bool
analyze_queue_work(void)
{
	Oid			relids[TABLES_AT_ONCE];
	int			count = read_queue(relids, TABLES_AT_ONCE);

	for (int i = 0; i < count; i++)
	{
		char		path[MAXPGPATH];
		char		begun[MAXPGPATH];

		if (rename(make_path(path, relids[i], ""), make_path(begun, relids[i], BEGUN_SUFFIX)) != 0 &&
			errno != ENOENT)
			ereport(ERROR,
					(errcode_for_file_access(),
					 errmsg("could not rename file \"%s\" to \"%s\": %m", path, begun)));
		analyze_or_log(relids[i]);
		if (unlink(begun) != 0 && errno != ENOENT)
			ereport(ERROR,
					(errcode_for_file_access(),
					 errmsg("could not remove file \"%s\": %m", begun)));
	}
	return count > 0;
}
