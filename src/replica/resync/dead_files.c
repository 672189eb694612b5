/*
 * dead_files.c
 *	  Removes the files that a copy leaves behind in a crash; see the header.
 *
 * While a copy runs, the file "copying" exists and holds the OID of the database.  If the
 * postmaster finds it, it lists the relation files that were written since, before recovery.  The
 * apply worker later removes those that pg_class does not name.
 *
 * The list has to be made that early.  A running transaction creates a file before its row in
 * pg_class, so a later list could contain files that only seem to be dead.
 *
 * Processes: the postmaster; the apply worker, which inherits the list.
 * Locks: ACCESS SHARE on pg_class.
 */
#include "postgres.h"

#include <sys/stat.h>
#include <unistd.h>

#include "access/heapam.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/pg_tablespace.h"
#include "common/relpath.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/relmapper.h"
#include "utils/snapmgr.h"

#include "base/node/shmem.h"
#include "base/util/compat.h"
#include "base/util/file_bytes.h"
#include "base/util/kept_files.h"
#include "base/util/worker_step.h"
#include "replica/resync/dead_files.h"

#define COPYING_PATH QUORUM_DIRECTORY "/copying"

typedef struct WrittenFile
{
	Oid			tablespace;
	Oid			number;
} WrittenFile;

static Oid	database = InvalidOid;	/* of the interrupted copy; InvalidOid if there was none */
static List *written_files = NIL;	/* WrittenFile *, in TopMemoryContext */
static bool *list_was_used = NULL;	/* in shared memory; only the apply worker changes it */

void
dead_files_begin_copy(void)
{
	StringInfoData bytes;

	if (access(COPYING_PATH, F_OK) == 0)
		return;
	initStringInfo(&bytes);
	pq_sendint32(&bytes, MyDatabaseId);
	file_replace(COPYING_PATH, COPYING_PATH ".tmp", &bytes);
}

/* Not synced: if the file comes back, the next start only looks in vain. */
void
dead_files_end_copy(void)
{
	(void) unlink(COPYING_PATH);
}

/* ---- the postmaster ---- */

static bool
parse_oid(const char *name, Oid *oid)
{
	*oid = atooid(name);
	return OidIsValid(*oid) && name[strspn(name, "0123456789")] == '\0';
}

/* The first segment of the main fork stands for all files of a relation. */
static void
list_tablespace(Oid tablespace, time_t since)
{
	char	   *path = GetDatabasePath(database, tablespace);
	DIR		   *directory = AllocateDir(path);
	const struct dirent *entry;

	while (directory != NULL && (entry = ReadDirExtended(directory, path, LOG)) != NULL)
	{
		char		name[MAXPGPATH * 2];
		struct stat status;
		WrittenFile file = {.tablespace = tablespace};

		snprintf(name, sizeof(name), "%s/%s", path, entry->d_name);
		if (parse_oid(entry->d_name, &file.number) && stat(name, &status) == 0 &&
			status.st_mtime >= since)
			written_files = lappend(written_files, memcpy(palloc(sizeof(file)), &file, sizeof(file)));
	}
	FreeDir(directory);
	pfree(path);
}

static void
list_written_files(time_t since)
{
	MemoryContext old_context = MemoryContextSwitchTo(TopMemoryContext);
	DIR		   *directory = AllocateDir("pg_tblspc");
	const struct dirent *entry;
	Oid			tablespace;

	list_tablespace(DEFAULTTABLESPACE_OID, since);
	while ((entry = ReadDirExtended(directory, "pg_tblspc", LOG)) != NULL)
		if (parse_oid(entry->d_name, &tablespace))
			list_tablespace(tablespace, since);
	FreeDir(directory);
	MemoryContextSwitchTo(old_context);
}

/* Raises no error: the server must start even if the files have to stay. */
static void
look_for_interrupted_copy(void)
{
	FILE	   *file = AllocateFile(COPYING_PATH, PG_BINARY_R);
	struct stat status;
	uint8		bytes[sizeof(Oid)];

	list_free_deep(written_files);	/* of the crash before this one */
	written_files = NIL;
	database = InvalidOid;
	if (file == NULL)
		return;
	if (fread(bytes, sizeof(bytes), 1, file) == 1 && stat(COPYING_PATH, &status) == 0)
	{
		database = get_uint32(bytes);
		list_written_files(status.st_mtime);
	}
	FreeFile(file);
}

static void
initialize_shared(void)
{
	look_for_interrupted_copy();
}

const SharedArea dead_files_area = {
	.name = "pg_quorum dead files",
	.pointer = &list_was_used,
	.size = sizeof(bool),
	.initialize = initialize_shared
};

/* ---- the apply worker ---- */

/*
 * Sorted.  Includes those of running and prepared transactions.  The caller's snapshot keeps a
 * version of each row from being pruned, so the scan misses no row that is updated meanwhile.
 */
static List *
list_used_numbers(void)
{
	Relation	catalog = table_open(RelationRelationId, AccessShareLock);
	List	   *numbers = NIL;
	SnapshotData snapshot = {0};
	TableScanDesc scan;
	HeapTuple	tuple;

	InitNonVacuumableSnapshot(snapshot, GlobalVisTestFor(catalog));
	scan = begin_table_scan(catalog, &snapshot);
	while ((tuple = heap_getnext(scan, ForwardScanDirection)) != NULL)
	{
		Form_pg_class row = (Form_pg_class) GETSTRUCT(tuple);

		numbers = lappend_oid(numbers, row->relfilenode);
	}
	table_endscan(scan);
	table_close(catalog, AccessShareLock);
	list_sort(numbers, list_oid_cmp);
	return numbers;
}

static bool
is_used(const List *numbers, Oid number)
{
	ListCell	wanted = {.oid_value = number};

	return bsearch(&wanted, list_head(numbers), list_length(numbers), sizeof(ListCell), oid_cmp) != NULL ||
		OidIsValid(RelationMapFilenumberToOid(number, false));
}

void
dead_files_remove(void)
{
	List	   *numbers;
	ListCell   *cell;
	int			count = 0;

	if (database != MyDatabaseId || *list_was_used)
		return;
	*list_was_used = true;
	worker_begin_transaction();
	numbers = list_used_numbers();
	foreach(cell, written_files)
	{
		const WrittenFile *file = lfirst(cell);

		if (is_used(numbers, file->number))
			continue;
		file_remove_at_commit(&(RelationFile) {file->tablespace, database, file->number});
		count++;
	}
	worker_commit_transaction();
	dead_files_end_copy();
	if (count > 0)
		ereport(LOG,
				(errmsg_plural("removed the files of %d relation after an interrupted copy of the tables",
							   "removed the files of %d relations after an interrupted copy of the tables",
							   count, count)));
}
