/*
 * copy_worker.c
 *	  A background worker that helps the apply worker with a new node's initial sync.
 *
 * It stores rows under the same settings and guards as the apply worker.  The work itself is in
 * replica/resync/snapshot_workers.c.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "tcop/tcopprot.h"

#include "replica/apply/apply_process.h"
#include "replica/apply/locks/lock_checks.h"
#include "replica/resync/snapshot.h"

PGDLLEXPORT void quorum_copy_worker_main(Datum argument);

void
quorum_copy_worker_main(Datum argument)
{
	pqsignal(SIGTERM, die);
	BackgroundWorkerUnblockSignals();
	apply_process_start();
	lock_checks_start();		/* its timer also stops a user's function that runs too long */
	snapshot_work_for(DatumGetUInt32(argument));
	lock_checks_stop();
}
