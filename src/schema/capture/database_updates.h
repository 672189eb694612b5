/*
 * database_updates.h
 *	  Replicates or refuses a query that has written pg_database directly.
 *
 * Scripts that are older than the options of ALTER DATABASE still set datallowconn, datistemplate and
 * datconnlimit with UPDATE.  Such an UPDATE is followed by the equivalent ALTER DATABASE, which is
 * replicated like any other DDL.
 *
 * Process: client backend, in a replicated database.
 */
#ifndef QUORUM_DATABASE_UPDATES_H
#define QUORUM_DATABASE_UPDATES_H

#include "postgres.h"

#include "nodes/execnodes.h"

/* After the query has run.  `result` is pg_database. */
extern void database_updates_replicate(ResultRelInfo *result, EState *query);

#endif							/* QUORUM_DATABASE_UPDATES_H */
