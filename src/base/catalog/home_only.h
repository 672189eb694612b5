/*
 * home_only.h
 *	  Refuses what a replicated instance offers only in its home database (instance.h).
 *
 * Every replicated database has the whole extension, but the workers for services, idempotency keys
 * and slots, and the records of the membership, are in one database.
 *
 * Process: any with a database connection, inside a transaction.
 */
#ifndef QUORUM_HOME_ONLY_H
#define QUORUM_HOME_ONLY_H

#include "postgres.h"

/* Raises 0A000 in any other database of a replicated instance. */
extern void require_home_database(const char *feature);

/* When a function is about to be executed. */
extern void home_only_note_function(Oid function);

#endif							/* QUORUM_HOME_ONLY_H */
