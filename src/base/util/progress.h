/*
 * progress.h
 *	  How far a long statement of this session has come, for quorum.progress.
 *
 * It stands where PostgreSQL keeps the same for VACUUM and others (backend_progress.h), under commands of our own that its views pass over.  So it goes away by itself when the statement ends,
 * however that is.
 */
#ifndef QUORUM_PROGRESS_H
#define QUORUM_PROGRESS_H

#include "postgres.h"

/* Far from PostgreSQL's ProgressCommandType. */
typedef enum LongCommand
{
	LONG_JOIN = 10001,			/* entries of the log */
	LONG_REPLICATE,				/* rows of a table */
	LONG_REPAIR					/* parts of a table that were compared, by hash */
} LongCommand;

/* Places of pg_stat_progress parameters. */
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
