/*
 * snapshot_send_instance.c
 *	  Shares a donor's snapshot between its databases; see the header.
 *
 * PostgreSQL refuses to import a snapshot of another database, because vacuum ignores those.  It does
 * not ignore one whose process has PROC_AFFECTS_ALL_HORIZONS, which must be set before the snapshot is
 * taken.  The snapshot lies in a segment of dynamic shared memory, whose handle the receiver passes on.
 *
 * Locks: ProcArrayLock for a moment.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/pg_database.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "storage/dsm.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "utils/acl.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "base/catalog/instance.h"
#include "base/util/pinned_catalog.h"
#include "ipc/positions/position.h"
#include "ipc/proposals/turn.h"
#include "ipc/reads/exact_snapshot.h"
#include "replica/resync/snapshot_send_instance.h"
#include "schema/databases/database_record.h"
#include "schema/databases/database_stage.h"
#include "transaction/reads/first_snapshot.h"

#define SHARED_SNAPSHOT_MAGIC UINT64CONST(0x70675f71736e6170)
#define POSITION_TIMEOUT_MS 30000
#define POSITION_POLL_MS 10

typedef struct SharedSnapshot
{
	uint64		magic;
	int			holder_pid;
	LocalTransactionId holder_transaction;
	uint64		index;			/* of the home database; the snapshot has all entries up to here */
	char		snapshot[FLEXIBLE_ARRAY_MEMBER];
} SharedSnapshot;

static bool sends_rows = false; /* the receiver is no witness */
static dsm_segment *own_segment = NULL;

static LocalTransactionId importing_transaction = InvalidLocalTransactionId;
static TransactionId imported_xmax = InvalidTransactionId;
static uint64 imported_index = 0;

/* ---- the session in the home database ---- */

/* The position row lags while other databases are written, and the receiver replays the log from it. */
static void
await_home_position(void)
{
	Deadline	deadline = deadline_in_ms(POSITION_TIMEOUT_MS);
	uint64		index = turn_applied_index();

	while (!turn_is_recorded(index))
		if (!wait_until(deadline, POSITION_POLL_MS, WAIT_TURN))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("this node cannot be a donor"),
					 errdetail("Its apply worker has not recorded log index " UINT64_FORMAT ".", index)));
}

void
send_instance_prepare(void)
{
	sends_rows = true;
	if (!in_home_database() || !instance_is_replicated())
		return;
	LWLockAcquire(ProcArrayLock, LW_EXCLUSIVE);
	MyProc->statusFlags |= PROC_AFFECTS_ALL_HORIZONS;
	ProcGlobal->statusFlags[MyProc->pgxactoff] = MyProc->statusFlags;
	LWLockRelease(ProcArrayLock);
	await_home_position();
}

static bool
shares_snapshot(void)
{
	return sends_rows && in_home_database() && instance_is_replicated();
}

uint64
send_instance_index(void)
{
	uint64		index = position_of_copy(pinned_snapshot);

	/*
	 * That index passes over entries of other databases, also over those that were applied after the
	 * snapshot was taken.  It would be no lower bound for them.
	 */
	if (shares_snapshot() || own_database_tag() != 0)
		index = position_last_under_snapshot(pinned_snapshot);
	if (own_database_tag() == 0)
		return turn_index_of_position(index);
	if (importing_transaction != LOCAL_XID(MyProc) || pinned_snapshot->xmax != imported_xmax)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this database can be copied only together with the whole instance")));
	return Max(index, imported_index);
}

static dsm_handle
share_snapshot(uint64 index)
{
	SharedSnapshot *shared;

	if ((MyProc->statusFlags & PROC_AFFECTS_ALL_HORIZONS) == 0)
		pinned_catalog_report_change("The whole instance has just become replicated.");
	if (first_snapshot_has_gap())
		exact_snapshot_report_gap();
	if (own_segment != NULL)
		dsm_detach(own_segment);
	own_segment = NULL;
	own_segment = dsm_create(sizeof(SharedSnapshot) + EstimateSnapshotSpace(pinned_snapshot), 0);
	dsm_pin_mapping(own_segment);
	shared = dsm_segment_address(own_segment);
	shared->holder_pid = MyProcPid;
	shared->holder_transaction = LOCAL_XID(MyProc);
	shared->index = index;
	SerializeSnapshot(pinned_snapshot, shared->snapshot);
	shared->magic = SHARED_SNAPSHOT_MAGIC;
	return dsm_segment_handle(own_segment);
}

/* Returns false for a database that the log does not name after that index. */
static bool
is_to_be_copied(const TaggedDatabase *database, uint64 index)
{
	const char *name = NameStr(database->name);
	DatabaseStage stage = database_stage(database->oid);
	bool		is_gone = database->is_dropped || stage == STAGE_RELEASED;

	if (is_gone && database_stage_index(database->oid) <= index)
		return false;
	if (is_gone || stage != STAGE_NONE)
		pinned_catalog_report_change(psprintf("Database \"%s\" is being created, adopted or dropped.", name));

	return true;
}

void
send_instance_frame(FrameStream *stream, uint64 index)
{
	StringInfoData frame;
	ListCell   *cell;

	if (!shares_snapshot())
		return;
	send_frame_begin(&frame, SNAPSHOT_FRAME_INSTANCE);
	pq_sendint32(&frame, share_snapshot(index));
	foreach(cell, tagged_databases())
	{
		const TaggedDatabase *database = lfirst(cell);
		List	   *options;
		ListCell   *option;

		if (!is_to_be_copied(database, index))
			continue;
		options = database_options(database->oid, true);
		pq_sendint32(&frame, database->tag);
		writeset_put_text(&frame, NameStr(database->name));
		pq_sendint32(&frame, list_length(options) / 2);
		foreach(option, options)
			writeset_put_text(&frame, lfirst(option));
	}
	send_frame(stream, &frame);
}

/* ---- a session in a tagged database ---- */

static void
report_lost_snapshot(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("could not import the snapshot of the copy"),
			 errdetail("The transaction that has taken it is not running.")));
}

/* While the holder's transaction runs, no database has removed a row that the snapshot sees. */
static bool
install_xmin(const SharedSnapshot *shared, TransactionId xmin)
{
	const PGPROC *holder;
	bool		is_held;

	LWLockAcquire(ProcArrayLock, LW_EXCLUSIVE);
	holder = BackendPidGetProcWithLock(shared->holder_pid);
	is_held = holder != NULL && LOCAL_XID(holder) == shared->holder_transaction &&
		TransactionIdIsNormal(holder->xmin) && TransactionIdPrecedesOrEquals(holder->xmin, xmin);
	if (is_held)
		MyProc->xmin = xmin;
	LWLockRelease(ProcArrayLock);
	return is_held;
}

static void
check_may_import(uint32 tag)
{
	if (!has_privs_of_role(GetUserId(), get_role_oid("quorum_peer", false)))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied to import the snapshot of a copy"),
				 errdetail("Only roles with the privileges of quorum_peer may import it.")));
	if (FirstSnapshotSet || TransactionIdIsValid(GetTopTransactionIdIfAny()) || IsSubTransaction() ||
		XactIsoLevel != XACT_REPEATABLE_READ || !XactReadOnly)
		ereport(ERROR,
				(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
				 errmsg("the snapshot of a copy must be imported at the start of a transaction with "
						"REPEATABLE READ, READ ONLY")));
	if (tag != own_database_tag())
		pinned_catalog_report_change("The database was renamed or dropped.");
}

static void
import_snapshot(const char *identifier)
{
	char	   *rest;
	dsm_handle	handle = (dsm_handle) strtou64(identifier, &rest, 10);
	dsm_segment *segment;
	SharedSnapshot *shared;
	Snapshot	snapshot;

	check_may_import(rest[0] == '-' ? (uint32) strtou64(rest + 1, NULL, 10) : 0);
	segment = handle != DSM_HANDLE_INVALID ? dsm_attach(handle) : NULL;
	if (segment == NULL || dsm_segment_map_length(segment) < sizeof(SharedSnapshot))
		report_lost_snapshot();
	shared = dsm_segment_address(segment);
	if (shared->magic != SHARED_SNAPSHOT_MAGIC)
		report_lost_snapshot();
	snapshot = RestoreSnapshot(shared->snapshot);

	/* Releasing the catalog snapshot later would clear our xmin.  With it set, we are the source. */
	InvalidateCatalogSnapshot();
	if (!install_xmin(shared, snapshot->xmin))
		report_lost_snapshot();
	RestoreTransactionSnapshot(snapshot, MyProc);
	first_snapshot_settle();	/* or the read barrier would replace it */
	importing_transaction = LOCAL_XID(MyProc);
	imported_xmax = snapshot->xmax;
	imported_index = shared->index;
	dsm_detach(segment);
}

void
send_instance_utility(UtilityCall *call)
{
	const char *identifier = snapshot_named_by(call->statement->utilityStmt);

	if (identifier != NULL && own_database_tag() != 0 &&
		strncmp(identifier, SHARED_SNAPSHOT_PREFIX, strlen(SHARED_SNAPSHOT_PREFIX)) == 0)
		import_snapshot(identifier + strlen(SHARED_SNAPSHOT_PREFIX));
	else
		utility_goes_on(call);
}
