/*
 * database_sessions.h
 *	  Ends the processes that are connected to a database.
 *
 * PostgreSQL copies, renames and drops only a database without other processes, and counts ours too.
 * They start again when they are needed.
 *
 * Process: any with a database connection, inside a transaction.
 */
#ifndef QUORUM_DATABASE_SESSIONS_H
#define QUORUM_DATABASE_SESSIONS_H

#include "postgres.h"

#include "storage/lockdefs.h"

#include "base/util/compat.h"

/* These send SIGTERM, without a check of privileges and without waiting. */
extern void database_end_workers(Oid database);
extern void database_end_all_sessions(Oid database);

/* Also waits for them to exit, as long as PostgreSQL would.  Some may remain. */
extern void database_end_and_await_sessions(Oid database);

/*
 * On the leader, with the database locked in this mode, which is SHARE for a template.  Waits until
 * its clients have gone and their transactions are applied, and ends our workers.  With `force` it
 * terminates the clients first, as DROP DATABASE does.  Raises 55006 if they stay.
 *
 * Returns false if it had to release the lock.  The caller then looks up the database again.
 */
extern bool database_vacate(Oid database, LOCKMODE mode, bool force);

pg_noreturn extern void database_report_in_use(Oid database, bool is_template, int sessions, int prepared);

#endif							/* QUORUM_DATABASE_SESSIONS_H */
