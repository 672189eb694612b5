/*
 * kept_files.h
 *	  Keeps the files that a donor's snapshot needs, although their relations lose them.
 *
 * DROP, TRUNCATE and rewrites delete a relation's old file at COMMIT, whatever snapshots exist.  pg_dump
 * prevents that with locks, but on a node those would stop the log.  So the statements go ahead, and
 * only the deletion is put off until no copy is running.  Nothing writes to such a file, and the pinned
 * catalogs (pinned_catalog.h) still name it, so the donor reads exactly the rows of its snapshot.
 *
 * Keeping is best effort.  A reader asks for each file, and reports a change if it has gone.
 */
#ifndef QUORUM_KEPT_FILES_H
#define QUORUM_KEPT_FILES_H

#include "postgres.h"

#include "access/xact.h"

#include "base/util/shared_area.h"

/* Has the layout of the server's RelFileLocator, whose names differ among versions. */
typedef struct RelationFile
{
	Oid			tablespace;
	Oid			database;
	Oid			number;
} RelationFile;

/* A donor, before it takes its snapshot.  Files of all databases are kept until this session ends. */
extern void kept_files_hold(void);

/* The same session, after it has taken the snapshot.  Files that are created from now on are not kept. */
extern void kept_files_note_snapshot(void);

/* If this returns true, the file stays for as long as the current resource owner has its locks. */
extern bool file_is_kept(const RelationFile *file);

/* The check worker, outside a transaction.  Deletes the kept files unless a donor holds them.  Cheap. */
extern void kept_files_remove(void);

/* As DROP TABLE does it, so that buffers are discarded and standbys remove their files too. */
extern void file_remove_at_commit(const RelationFile *file);

/* That releases the locks on the relations.  The session's last commit must have made it inevitable. */
extern void kept_files_before_commit_prepared(void);

/* Called by hooks.c at the events of each transaction. */
extern void kept_files_xact(XactEvent event);

extern const SharedArea kept_files_area;

#endif							/* QUORUM_KEPT_FILES_H */
