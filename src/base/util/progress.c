/*
 * progress.c
 *	  See progress.h.  Process: client backends.
 */
#include "postgres.h"

#include "utils/backend_progress.h"
#include "utils/timestamp.h"

#include "base/util/progress.h"

void
progress_begin(LongCommand command, Oid relid, uint64 total)
{
	pgstat_progress_start_command((ProgressCommandType) command, relid);
	pgstat_progress_update_param(PROGRESS_TOTAL, (int64) total);
	pgstat_progress_update_param(PROGRESS_STARTED, GetCurrentTimestamp());
}

void
progress_note(uint64 done)
{
	pgstat_progress_update_param(PROGRESS_DONE, (int64) done);
}

void
progress_note_total(uint64 total)
{
	pgstat_progress_update_param(PROGRESS_TOTAL, (int64) total);
}

void
progress_end(void)
{
	pgstat_progress_end_command();
}
