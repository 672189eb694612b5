/*
 * progress.h
 *	  Reports the progress of a long statement, for quorum.progress.
 *
 * This uses PostgreSQL's own progress reporting (backend_progress.h), with command codes that its
 * views ignore.  So the report disappears by itself, even if the statement fails.
 */
#ifndef QUORUM_PROGRESS_H
#define QUORUM_PROGRESS_H

#include "postgres.h"

/* Far above the values of ProgressCommandType.  Each comment gives the unit of progress. */
typedef enum LongCommand
{
	LONG_JOIN = 10001,			/* entries of the log */
	LONG_REPLICATE,				/* rows of a table */
	LONG_REPAIR					/* hash buckets compared */
} LongCommand;

/* Indexes of the progress parameters. */
enum
{
	PROGRESS_DONE,
	PROGRESS_TOTAL,				/* an estimate; 0: not known */
	PROGRESS_STARTED			/* TimestampTz */
};

extern void progress_begin(LongCommand command, Oid relid, uint64 total);
extern void progress_note(uint64 done);
extern void progress_note_total(uint64 total);
extern void progress_end(void);

#endif							/* QUORUM_PROGRESS_H */
