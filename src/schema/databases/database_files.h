/*
 * database_files.h
 *	  Removes the files of a CREATE DATABASE that did not commit.
 *
 * PostgreSQL removes them only if the copy itself fails, because it expects the commit to follow at
 * once.  Here a refusal by a replica, a failover or a crash can come in between, and a dry run never
 * commits.  So an empty file in UPKEEP_DIRECTORY, named by the OID, is made durable before the copy
 * begins.  No directory without such a file is ever removed.
 */
#ifndef QUORUM_DATABASE_FILES_H
#define QUORUM_DATABASE_FILES_H

#include "postgres.h"

/* From the object access hook, which PostgreSQL calls before it copies the template. */
extern void database_files_note_create(Oid class_id, Oid object_id);

/*
 * For a physical copy that joins.  The notes are not in the WAL, so a base backup may have the
 * directory of an unfinished creation without its note.  The copy's source keeps what it has.
 */
extern void database_files_note_unlisted(void);

/* Worker "quorum databases", in a transaction.  Returns false if a creation has not ended yet. */
extern bool database_files_clean_up(void);

#endif							/* QUORUM_DATABASE_FILES_H */
