/*
 * advisory_locks.c
 *	  Warns about advisory locks in multi-primary mode, where they exclude only the sessions of one
 *	  node.  Runs in client backends.
 *
 * Must never prevent a lock from being taken.  Locks: none.
 */
#include "postgres.h"

#include "utils/fmgroids.h"

#include "base/catalog/replicated_tables.h"
#include "base/node/member_config.h"
#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/hook_call.h"
#include "ipc/proposals/leader_term.h"
#include "transaction/capture/rows/written_tables.h"

static bool has_warned = false;

static bool
takes_advisory_lock(Oid function)
{
	switch (function)
	{
		case F_PG_ADVISORY_LOCK_INT8:
		case F_PG_ADVISORY_LOCK_SHARED_INT8:
		case F_PG_TRY_ADVISORY_LOCK_INT8:
		case F_PG_TRY_ADVISORY_LOCK_SHARED_INT8:
		case F_PG_ADVISORY_LOCK_INT4_INT4:
		case F_PG_ADVISORY_LOCK_SHARED_INT4_INT4:
		case F_PG_TRY_ADVISORY_LOCK_INT4_INT4:
		case F_PG_TRY_ADVISORY_LOCK_SHARED_INT4_INT4:
		case F_PG_ADVISORY_XACT_LOCK_INT8:
		case F_PG_ADVISORY_XACT_LOCK_SHARED_INT8:
		case F_PG_TRY_ADVISORY_XACT_LOCK_INT8:
		case F_PG_TRY_ADVISORY_XACT_LOCK_SHARED_INT8:
		case F_PG_ADVISORY_XACT_LOCK_INT4_INT4:
		case F_PG_ADVISORY_XACT_LOCK_SHARED_INT4_INT4:
		case F_PG_TRY_ADVISORY_XACT_LOCK_INT4_INT4:
		case F_PG_TRY_ADVISORY_XACT_LOCK_SHARED_INT4_INT4:
			return true;
	}
	return false;
}

/* Can sessions on other nodes write the same rows without seeing this node's advisory locks? */
static bool
is_for_one_node(void)
{
	return LeaderTermShmem != NULL && pg_atomic_read_u32(&LeaderTermShmem->writes) == WRITES_ANY &&
		*(volatile int *) &QuorumShmem->status.member_count > 1 &&
		!am_apply_worker && in_quorum_database() && replicated_tables_exist();
}

static void
warn_once(void)
{
	if (has_warned || !is_for_one_node())
		return;
	has_warned = true;
	ereport(WARNING,
			(errmsg("advisory locks exclude only sessions on this node"),
			 errdetail("In multi-primary mode, each node has its own advisory locks."),
			 errhint("Call quorum.set_writes('leader') to make advisory locks effective for the whole cluster.")));
}

/* Called whenever an expression that uses the function is initialized. */
pg_attribute_hot void
advisory_locks_note_function(Oid function)
{
	if (takes_advisory_lock(function))
		warn_once();
}
