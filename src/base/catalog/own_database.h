/*
 * own_database.h
 *	  Keeps apart what a node stores for each replicated database outside of that database.
 */
#ifndef QUORUM_OWN_DATABASE_H
#define QUORUM_OWN_DATABASE_H

#include "postgres.h"

/* The OID of this database if it is tagged (instance.h), otherwise InvalidOid.  Needs no transaction. */
extern Oid	own_tagged_database(void);

/*
 * The path of this database's directory of that name, in a buffer of MAXPGPATH bytes.  It is in
 * QUORUM_DIRECTORY, and for a tagged database it ends in ".db" and the OID.
 */
extern char *own_database_directory(char *path, const char *name);

/* These need a transaction.  The second removes the directories of such databases. */
extern bool database_is_no_longer_replicated(Oid database);
extern void database_directories_prune(void);

#endif							/* QUORUM_OWN_DATABASE_H */
