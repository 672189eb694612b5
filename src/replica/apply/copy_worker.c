/*
 * copy_worker.c
 *	  A background worker that helps the apply worker with a new node's initial sync.
 *
 * It stores rows under the same settings and guards as the apply worker.  The work itself is in
 * replica/resync/snapshot_workers.c.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "tcop/tcopprot.h"

#include "base/node/workers.h"
#include "base/util/owner_rights.h"
#include "log/rows/writeset_row.h"
#include "replica/apply/lock_checks.h"
#include "replica/resync/snapshot.h"
#include "tables/apply_internal.h"

PGDLLEXPORT void quorum_copy_worker_main(Datum argument);

void
quorum_copy_worker_main(Datum argument)
{
	pqsignal(SIGTERM, die);
	BackgroundWorkerUnblockSignals();
	am_apply_worker = true;
	lock_checks_init();
	worker_connect();
	apply_fix_settings();
	owner_rights_watch_process();
	writeset_trust_domains();
	lock_checks_start();		/* its timer also stops a user's function that runs too long */
	snapshot_work_for(DatumGetUInt32(argument));
	lock_checks_stop();
}
