/*
 * write_mode.c
 *	  Copies the cluster's write mode into the table quorum.write_mode; see the header.
 *
 * Locks: ROW EXCLUSIVE on that table.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "base/node/former_member.h"
#include "base/node/member_config.h"
#include "base/node/shmem.h"
#include "base/util/run_sql.h"
#include "ipc/proposals/leader_term.h"
#include "replica/config/write_mode.h"

void
write_mode_record(void)
{
	static uint32 recorded = LEADER_TERM_WRITES_UNKNOWN;
	static uint64 recorded_generation = 0;
	uint64		generation = pg_atomic_read_u64(&QuorumShmem->identity_generation);
	uint32		writes = pg_atomic_read_u32(&LeaderTermShmem->writes);
	const char *name = writes == WRITES_LEADER ? "leader" : "any";

	if (writes == LEADER_TERM_WRITES_UNKNOWN || (writes == recorded && generation == recorded_generation))
		return;
	former_member_forget_if_member();
	StartTransactionCommand();
	XactReadOnly = false;		/* the table is local, so a follower writes it too */
	PushActiveSnapshot(GetTransactionSnapshot());
	run_sql(psprintf("UPDATE quorum.write_mode SET writes = '%s' WHERE writes IS DISTINCT FROM '%s'", name, name));
	PopActiveSnapshot();
	CommitTransactionCommand();
	recorded = writes;
	recorded_generation = generation;
}
