/*
 * worker_slots.c
 *	  See worker_slots.h.  Process: any that starts a worker.  Locks: none.
 */
#include "postgres.h"

#include "base/util/wait.h"
#include "ipc/database_turn.h"
#include "ipc/worker_slots.h"

#define EXIT_PATIENCE_MS 1000
#define EXIT_POLL_MS 10			/* the postmaster reports the exit only to the apply worker */

bool
worker_register_evicting(BackgroundWorker *worker, BackgroundWorkerHandle **handle)
{
	Deadline	deadline = 0;

	while (!RegisterDynamicBackgroundWorker(worker, handle))
	{
		if (deadline == 0 && database_workers_evict())
			deadline = deadline_in_ms(EXIT_PATIENCE_MS);
		if (deadline_has_passed(deadline))
			return false;
		pg_usleep(EXIT_POLL_MS * 1000L);
	}
	return true;
}
