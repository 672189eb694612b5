/*
 * restored_server.c
 *	  The start of a server whose data directory is a backup or a standby's; see the header.
 *
 * Locks: none.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/xlog.h"
#include "storage/fd.h"

#include "api/cluster/restored_server.h"
#include "base/node/config.h"
#include "base/node/shmem.h"

#define PARENT_DIRECTORY "pg_quorum"

/* Base backups skip these names.  The file holds the name of the database. */
#define INHERITED_PREFIX PARENT_DIRECTORY "/pgsql_tmp_inherited_"
#define GUARDED_PATH PARENT_DIRECTORY "/pgsql_tmp_loaded_in_recovery"

static bool
exists(const char *path)
{
	return access(path, F_OK) == 0;
}

/*
 * A tool that copies all files has brought the source's identity and journal.  With them this server
 * would vote as its source, by promises that are out of date.  Other nodes refuse that only if they
 * know better, and a sole voter has none: its copy would lead the same cluster a second time.
 */
static void
set_inherited_node_aside(void)
{
	char		aside[MAXPGPATH];
	int			number = 0;

	do
		snprintf(aside, sizeof(aside), INHERITED_PREFIX "%d", ++number);
	while (exists(aside));
	if (rename(QUORUM_DIRECTORY, aside) != 0)
		ereport(FATAL,
				(errcode_for_file_access(),
				 errmsg("could not rename file \"%s\" to \"%s\": %m", QUORUM_DIRECTORY, aside),
				 errhint("This is a restored backup. Move directory \"%s\" out of it.", PARENT_DIRECTORY)));

	/* Recovery removes the backup label, after which nothing would tell a copy from its source. */
	fsync_fname(PARENT_DIRECTORY, true);
	ereport(WARNING,
			(errmsg("the backup contains the identity and journal of a pg_quorum node"),
			 errdetail("They are set aside in \"%s\", and this server belongs to no cluster.", aside),
			 errhint("Call quorum.join_cluster() or quorum.create_cluster_from_backup(). Exclude "
					 "directory \"%s\" from backups.", PARENT_DIRECTORY)));
}

/* A failure is ignored, because a missing file only costs a comparison. */
static void
note_guarded(void)
{
	FILE	   *file;

	(void) MakePGDirectory(PARENT_DIRECTORY);
	file = AllocateFile(GUARDED_PATH, PG_BINARY_W);
	if (file == NULL)
		return;
	(void) fputs(quorum_database, file);
	(void) FreeFile(file);
}

void
restored_server_start(void)
{
	bool		is_backup = exists(BACKUP_LABEL_FILE);

	/* A signal file proves nothing: a failover manager may start the node itself as a standby. */
	if (is_backup && exists(QUORUM_DIRECTORY))
		set_inherited_node_aside();
	if (is_backup || exists(STANDBY_SIGNAL_FILE) || exists(RECOVERY_SIGNAL_FILE))
		note_guarded();
}

bool
restored_server_was_guarded(void)
{
	char		database[MAXPGPATH] = {0};
	FILE	   *file = AllocateFile(GUARDED_PATH, PG_BINARY_R);
	size_t		length;

	if (file == NULL)
		return false;
	length = fread(database, 1, sizeof(database) - 1, file);
	(void) FreeFile(file);

	/* A copy of all of this node's files must not inherit the answer. */
	(void) unlink(GUARDED_PATH);
	return length > 0 && strcmp(database, quorum_database) == 0;
}
