/*
 * own_database.h
 *	  The replicated database of this process, and what a node stores for it outside of it.
 */
#ifndef QUORUM_OWN_DATABASE_H
#define QUORUM_OWN_DATABASE_H

#include "postgres.h"

/* The OID of this database if it is tagged (instance.h), otherwise InvalidOid.  Needs no transaction. */
extern Oid	own_tagged_database(void);

/*
 * Ends the session if its tagged database has been renamed or dropped since it connected.  The leader
 * refuses that while it has sessions there, but a follower applies it in any case.
 */
extern void own_database_check_name(void);

/*
 * The path of this database's directory of that name, in a buffer of MAXPGPATH bytes.  It is in
 * QUORUM_DIRECTORY, and for a tagged database it ends in ".db" and the OID.
 */
extern char *own_database_directory(char *path, const char *name);

/*
 * Gives a new database the files of its template, whose objects have the same OIDs.  So work that was
 * pending in the template, such as ANALYZE, is done in both.  Failures are only logged.
 */
extern void database_directories_copy(Oid template, Oid copy);

/* These need a transaction.  The second removes the directories of such databases. */
extern bool database_is_no_longer_replicated(Oid database);
extern void database_directories_prune(void);

#endif							/* QUORUM_OWN_DATABASE_H */
