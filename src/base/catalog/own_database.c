/*
 * own_database.c
 *	  See own_database.h.  Process: any with a database connection.  Locks: those of instance.c.
 */
#include "postgres.h"
#undef ENABLE_GSS				/* libpq-be.h would need missing headers; Port is the same without */

#include <fcntl.h>
#include <unistd.h>

#include "access/xact.h"
#include "commands/dbcommands.h"
#include "libpq/libpq-be.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "base/catalog/instance.h"
#include "base/catalog/own_database.h"
#include "base/node/shmem.h"
#include "base/node/upkeep_request.h"
#include "base/node/workers.h"

#define DIRECTORY_SUFFIX ".db"

Oid
own_tagged_database(void)
{
	/* A worker knows its database from the start, and a session once it has read the tag. */
	(void) own_database_tag();
	return in_home_database() ? InvalidOid : workers_default_database;
}

void
own_database_check_name(void)
{
	char	   *name;

	if (!IsTransactionState() || own_database_tag() == 0)
		return;
	AcceptInvalidationMessages();

	/* A drop renames the database too.  But a background worker may have connected by OID. */
	name = get_database_name(MyDatabaseId);
	if (name == NULL || (MyProcPort != NULL ? strcmp(name, MyProcPort->database_name) != 0 :
						 database_is_no_longer_replicated(MyDatabaseId)))
		ereport(FATAL,
				(errcode(ERRCODE_ADMIN_SHUTDOWN),
				 errmsg("terminating connection because its database has been renamed or dropped"),
				 errdetail("The command ran on the leader, at a time when this node was a follower."),
				 errhint("Connect again.")));
	pfree(name);
}

char *
own_database_directory(char *path, const char *name)
{
	Oid			database = own_tagged_database();

	if (OidIsValid(database))
		snprintf(path, MAXPGPATH, QUORUM_DIRECTORY "/%s" DIRECTORY_SUFFIX "%u", name, database);
	else
		snprintf(path, MAXPGPATH, QUORUM_DIRECTORY "/%s", name);
	return path;
}

bool
database_is_no_longer_replicated(Oid oid)
{
	const TaggedDatabase *database;

	InvalidateCatalogSnapshot();	/* it may be newer than this transaction */
	database = tagged_database_by_oid(oid);
	return database == NULL || database->is_dropped;
}

/* Returns the database that an entry of QUORUM_DIRECTORY belongs to, or InvalidOid. */
static Oid
database_of_directory(const char *name)
{
	const char *suffix = strstr(name, DIRECTORY_SUFFIX);

	return suffix != NULL ? atooid(suffix + strlen(DIRECTORY_SUFFIX)) : InvalidOid;
}

/* The files are empty: their names say everything. */
static void
copy_directory(const char *from, const char *to)
{
	DIR		   *directory = AllocateDir(from);
	const struct dirent *entry;

	while ((entry = ReadDirExtended(directory, from, LOG)) != NULL)
	{
		char	   *path = psprintf("%s/%s", to, entry->d_name);
		int			file;

		if (entry->d_name[0] == '.')
			continue;
		(void) MakePGDirectory(to); /* if that fails, so does the next step */
		file = BasicOpenFile(path, O_WRONLY | O_CREAT);
		if (file >= 0)
			close(file);
		else
			ereport(LOG, (errcode_for_file_access(), errmsg("could not create file \"%s\": %m", path)));
	}
	FreeDir(directory);
}

void
database_directories_copy(Oid template, Oid copy)
{
	DIR		   *directory = AllocateDir(QUORUM_DIRECTORY);
	const struct dirent *entry;

	while ((entry = ReadDirExtended(directory, QUORUM_DIRECTORY, LOG)) != NULL)
	{
		const char *name = entry->d_name;

		if (database_of_directory(name) == template)
			copy_directory(psprintf(QUORUM_DIRECTORY "/%s", name),
						   psprintf(QUORUM_DIRECTORY "/%.*s" DIRECTORY_SUFFIX "%u",
									(int) (strstr(name, DIRECTORY_SUFFIX) - name), name, copy));
	}
	FreeDir(directory);
}

/* Its note is there from before the copy of the template until the transaction has ended. */
static bool
is_being_created(Oid database)
{
	return access(psprintf(UPKEEP_DIRECTORY "/%u", database), F_OK) == 0;
}

void
database_directories_prune(void)
{
	DIR		   *directory = AllocateDir(QUORUM_DIRECTORY);
	const struct dirent *entry;

	if (directory == NULL && errno == ENOENT)
		return;
	while ((entry = ReadDir(directory, QUORUM_DIRECTORY)) != NULL)
	{
		Oid			database = database_of_directory(entry->d_name);

		if (OidIsValid(database) && !is_being_created(database) && database_is_no_longer_replicated(database))
			(void) rmtree(psprintf(QUORUM_DIRECTORY "/%s", entry->d_name), true);
	}
	FreeDir(directory);
}
