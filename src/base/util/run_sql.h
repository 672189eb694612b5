/*
 * run_sql.h
 *	  Runs statements that this extension has written, for their effects, as whoever the session is now.  Process: any with a database.
 */
#ifndef QUORUM_RUN_SQL_H
#define QUORUM_RUN_SQL_H

#include "postgres.h"

/* The next command of the transaction sees what they did. */
extern void run_sql(const char *sql);

#endif							/* QUORUM_RUN_SQL_H */
