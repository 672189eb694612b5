/*
 * database_files.c
 *	  The files of databases whose creation has not committed; see the header.
 *
 * Locks: the creator holds a heavyweight lock on a sub-ID of the database until it has ended.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "access/htup_details.h"
#include "access/xlog.h"
#include "access/xloginsert.h"
#include "catalog/pg_database.h"
#include "catalog/pg_tablespace.h"
#include "commands/dbcommands.h"
#include "commands/dbcommands_xlog.h"
#include "common/relpath.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "storage/fd.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "storage/md.h"
#include "storage/procsignal.h"
#include "utils/inval.h"

#include "base/catalog/instance.h"
#include "base/node/upkeep_request.h"
#include "base/util/catalog_scan.h"
#include "base/util/wal_flush.h"
#include "schema/databases/database_files.h"

#define CREATION_LOCK 0x5143	/* a sub-ID that PostgreSQL itself never locks */

static char *
path_of_note(Oid database)
{
	return psprintf(UPKEEP_DIRECTORY "/%u", database);
}

static bool
is_oid(const char *name)
{
	return strspn(name, "0123456789") == strlen(name);
}

static List *
tablespaces_of_databases(void)
{
	List	   *tablespaces = NIL;
	ListCell   *cell;

	foreach(cell, catalog_scan(TableSpaceRelationId, InvalidOid, NULL, 0, NULL))
		tablespaces = lappend_oid(tablespaces, ((Form_pg_tablespace) GETSTRUCT((HeapTuple) lfirst(cell)))->oid);
	return list_delete_oid(tablespaces, GLOBALTABLESPACE_OID);
}

static void
write_note(Oid database)
{
	char	   *path = path_of_note(database);
	int			file;

	upkeep_request_at_end();
	file = OpenTransientFile(path, O_WRONLY | O_CREAT | PG_BINARY);
	if (file < 0 || CloseTransientFile(file) != 0)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not create file \"%s\": %m", path)));
	fsync_fname(UPKEEP_DIRECTORY, true);
}

void
database_files_note_create(Oid class_id, Oid object_id)
{
	if (class_id != DatabaseRelationId || !instance_is_replicated())
		return;
	LockSharedObject(DatabaseRelationId, object_id, CREATION_LOCK, ExclusiveLock);
	write_note(object_id);
}

void
database_files_note_unlisted(void)
{
	ListCell   *cell;

	if (!instance_is_replicated())
		return;
	foreach(cell, tablespaces_of_databases())
	{
		char	   *path = GetDatabasePath(MyDatabaseId, lfirst_oid(cell));
		DIR		   *directory;
		const struct dirent *entry;

		get_parent_directory(path);
		directory = AllocateDir(path);
		while ((entry = ReadDirExtended(directory, path, LOG)) != NULL)
			if (is_oid(entry->d_name) && catalog_scan_object(DatabaseRelationId, atooid(entry->d_name), NULL) == NULL)
				write_note(atooid(entry->d_name));
		FreeDir(directory);
	}
}

/* The WAL record keeps crash recovery and standbys from bringing the files back. */
static void
remove_directory(Oid database, Oid tablespace)
{
	char	   *path = GetDatabasePath(database, tablespace);
	xl_dbase_drop_rec record = {.db_id = database, .ntablespaces = 1};

	if (access(path, F_OK) != 0)
		return;

	/* No process may write to the files again, or keep them open until the OID is reused. */
	DropDatabaseBuffers(database);
	ForgetDatabaseSyncRequests(database);
	WaitForProcSignalBarrier(EmitProcSignalBarrier(PROCSIGNAL_BARRIER_SMGRRELEASE));

	XLogBeginInsert();
	XLogRegisterData((char *) &record, MinSizeOfDbaseDropRec);
	XLogRegisterData((char *) &tablespace, sizeof(tablespace));
	XLogFlush(XLogInsert(RM_DBASE_ID, XLOG_DBASE_DROP | XLR_SPECIAL_REL_UPDATE));
	if (!rmtree(path, true))
		ereport(ERROR,
				(errcode(ERRCODE_IO_ERROR),
				 errmsg("could not remove directory \"%s\" of a database that was not created", path)));
}

static bool
clean_up_after(Oid database)
{
	LOCKTAG		tag;
	ListCell   *cell;

	SET_LOCKTAG_OBJECT(tag, InvalidOid, DatabaseRelationId, database, CREATION_LOCK);
	if (LockAcquire(&tag, ExclusiveLock, false, true) == LOCKACQUIRE_NOT_AVAIL)
		return false;
	AcceptInvalidationMessages();

	/* CREATE DATABASE flushes its commit, so a row that is visible survives a crash. */
	if (catalog_scan_object(DatabaseRelationId, database, NULL) == NULL)
		foreach(cell, tablespaces_of_databases())
			remove_directory(database, lfirst_oid(cell));

	/* A command that failed has removed its own directory, but has not flushed the record of that. */
	(void) wal_flush_all();
	(void) durable_unlink(path_of_note(database), ERROR);
	return true;
}

bool
database_files_clean_up(void)
{
	DIR		   *directory = AllocateDir(UPKEEP_DIRECTORY);
	const struct dirent *entry;
	bool		is_done = true;

	if (directory == NULL && errno == ENOENT)
		return true;
	while ((entry = ReadDir(directory, UPKEEP_DIRECTORY)) != NULL)
		if (is_oid(entry->d_name))
			is_done &= clean_up_after(atooid(entry->d_name));
	FreeDir(directory);
	return is_done;
}
