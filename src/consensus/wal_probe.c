/*
 * wal_probe.c
 *	  Does what a local transaction needs in order to commit: a transaction ID, and a WAL flush.
 *
 * An idle leader does this every other second, so it must leave next to no trace.  A real transaction
 * would not do.  Its commit record would make archive_timeout archive a segment every time that it
 * expires.  And within hours its IDs would use up the margin by which the replicas' counters are ahead
 * (transaction/capture/effects/xid_floor.h).
 *
 * Process: the consensus worker asks, and the compactor probes.  Locks: XidGenLock, those of the WAL.
 */
#include "postgres.h"

#include "access/clog.h"
#include "access/commit_ts.h"
#include "access/subtrans.h"
#include "access/transam.h"
#include "access/xlog.h"
#include "access/xloginsert.h"
#include "catalog/pg_control.h"
#include "miscadmin.h"
#include "storage/lwlock.h"

#include "base/node/shmem.h"
#include "base/util/compat.h"
#include "consensus/wal_probe.h"

typedef struct WalProbe
{
	volatile uint32 requested;	/* the consensus worker writes this, and the compactor the rest */
	volatile uint32 finished;
	volatile bool is_waiting;
	volatile bool has_xid;
} WalProbe;

static WalProbe *shared = NULL;

const SharedArea wal_probe_area = {
	.name = "pg_quorum WAL probe",
	.pointer = &shared,
	.size = sizeof(WalProbe)
};

void
wal_probe_request(void)
{
	shared->requested++;
	shmem_wake_compactor();
}

WalProbeState
wal_probe_state(void)
{
	bool		is_waiting = shared->is_waiting;

	pg_read_barrier();
	if (shared->finished != shared->requested)
		return is_waiting ? WAL_PROBE_WAITING : WAL_PROBE_NOT_BEGUN;
	pg_read_barrier();
	return shared->has_xid ? WAL_PROBE_PASSED : WAL_PROBE_NO_XID;
}

void
wal_probe_set_waiting(bool is_waiting)
{
	shared->is_waiting = is_waiting;
}

/* Takes the steps of GetNewTransactionId(), but leaves the ID to the next transaction. */
static bool
prepare_next_xid(void)
{
	static uint64 prepared = 0;
	FullTransactionId next;
	TransactionId xid;
	bool		is_allowed;

	LWLockAcquire(XidGenLock, LW_EXCLUSIVE);
	next = TransamVariables->nextXid;
	xid = XidFromFullTransactionId(next);
	is_allowed = TransactionIdPrecedes(xid, TransamVariables->xidStopLimit);

	/* The first ID of a page zeroes that page, which may be repeated, but writes WAL each time. */
	if (is_allowed && U64FromFullTransactionId(next) != prepared)
	{
		ExtendCLOG(xid);
		ExtendCommitTs(xid);
		ExtendSUBTRANS(xid);
		prepared = U64FromFullTransactionId(next);
	}
	LWLockRelease(XidGenLock);
	return is_allowed;
}

/* An error is not logged, because it would recur twice a second.  Clients get it too. */
static bool
can_get_xid(void)
{
	MemoryContext context = CurrentMemoryContext;
	volatile bool can = false;

	PG_TRY();
	{
		can = prepare_next_xid();
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		FlushErrorState();
		LWLockReleaseAll();
	}
	PG_END_TRY();
	return can;
}

/* An unimportant record causes neither a checkpoint nor a switch to the next segment. */
static void
flush_a_record(void)
{
	char		nothing = 0;

	XLogBeginInsert();
	XLogRegisterData(&nothing, sizeof(nothing));
	XLogSetRecordFlags(XLOG_MARK_UNIMPORTANT);
	XLogFlush(XLogInsert(RM_XLOG_ID, XLOG_NOOP));
}

void
wal_probe_run_if_requested(void)
{
	uint32		request = shared->requested;

	if (request == shared->finished)
		return;
	wal_probe_set_waiting(true);
	shared->has_xid = can_get_xid();
	flush_a_record();
	pg_write_barrier();
	shared->finished = request;
	pg_write_barrier();
	wal_probe_set_waiting(false);
}
