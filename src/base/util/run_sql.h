/*
 * run_sql.h
 *	  Runs SQL that this extension has written.  All use of SPI goes through sql_execute().
 *
 * Process: any with a database, inside a transaction.
 */
#ifndef QUORUM_RUN_SQL_H
#define QUORUM_RUN_SQL_H

#include "postgres.h"

#define SQL_AS_SUPERUSER	0x01	/* under the identity and settings of internal_identity.h */
#define SQL_READ_ONLY		0x02	/* under the active snapshot */
#define SQL_LATEST_SNAPSHOT 0x04	/* sees all that is committed, at any isolation level */
#define SQL_RAW_BYTEA		0x08	/* all columns are bytea; do not convert them to text */
#define SQL_FIRES_TRIGGERS	0x10	/* users' statements may run inside, so sql_is_running() is false */

typedef struct SqlOptions
{
	int			flags;
	long		row_limit;		/* 0: none */
	struct
	{
		int			count;
		const Oid  *types;
		const Datum *values;	/* none is null */
	}			parameters;
} SqlOptions;

/* Of the last statement, allocated in the caller's memory context. */
typedef struct SqlResult
{
	uint64		processed;		/* rows returned or changed */
	uint64		row_count;		/* rows returned */
	int			column_count;
	char	  **cells;			/* row by row; NULL for a null */
} SqlResult;

/* Runs one statement or several, and raises an error if one fails. */
extern SqlResult sql_execute(const char *sql, SqlOptions options);

/* Is sql_execute() running a statement? */
extern bool sql_is_running(void);

/* Rows and columns count from 0.  A null, or a row that does not exist, gives NULL or 0. */
extern char *sql_text(const SqlResult *result, uint64 row, int column);
extern uint64 sql_number(const SqlResult *result, uint64 row, int column);

extern void sql_result_free(SqlResult *result);

/* Runs statements as the current user.  The next command of the transaction sees their effects. */
extern void run_sql(const char *sql);

#endif							/* QUORUM_RUN_SQL_H */
