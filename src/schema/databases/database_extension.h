/*
 * database_extension.h
 *	  Installs, updates and removes pg_quorum, mostly in a database other than quorum.database.
 *
 * Each node does that by itself, outside the log.  Process: a worker that is connected to the
 * database, outside a transaction.
 */
#ifndef QUORUM_DATABASE_EXTENSION_H
#define QUORUM_DATABASE_EXTENSION_H

#include "postgres.h"

/*
 * In a tagged database: installs the extension if it is missing, and updates it if the database's
 * stage asks for that.  A copy of template0 is replicated from then on.  Call it before applying an
 * entry.  Only the first successful call of a process costs anything.
 */
extern void database_extension_install(void);

/* In any replicated database, when the node starts: updates an extension that the library does not serve. */
extern void database_extension_update_outdated(void);

/*
 * In a local database that is about to get a tag.  Our objects are found by name, so a database that
 * accepts writes must not have a tag while a user could own the schema "quorum".
 */
extern void database_extension_prepare(void);

/* In a local database with STAGE_RELEASED: removes all that it has from being replicated. */
extern void database_extension_remove(void);

#endif							/* QUORUM_DATABASE_EXTENSION_H */
