/*
 * database_job.h
 *	  Runs a function in a background worker that is connected to a given database, and waits for it.
 *
 * The function runs as the bootstrap superuser, outside a transaction.  The worker is terminated if
 * its caller fails or is canceled.
 */
#ifndef QUORUM_DATABASE_JOB_H
#define QUORUM_DATABASE_JOB_H

#include "postgres.h"

typedef struct DatabaseJob
{
	Oid			database;		/* InvalidOid: quorum.database */
	void		(*function) (void);
	const void *argument;		/* the worker finds a copy in database_job_argument */
	Size		argument_size;
	int			slot_timeout_ms;	/* how long to wait for a free worker slot */
} DatabaseJob;

/* Returns NULL, or the error with its SQLSTATE, message, detail and hint. */
extern ErrorData *database_job_run(const DatabaseJob *job);

/* NULL in all processes but such a worker. */
extern const void *database_job_argument;

extern PGDLLEXPORT void quorum_database_job_main(Datum argument);

#endif							/* QUORUM_DATABASE_JOB_H */
