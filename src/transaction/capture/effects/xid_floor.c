/*
 * xid_floor.c
 *	  Keeps transaction IDs from going back on the primary; see the header.
 *
 * Invariant: when an entry or a copy commits here, either the counter is past the ID that it carried,
 * by a WAL record before that commit, or the file holds at least that ID.
 *
 * The file, big endian: u32 magic, u8 version, u64 floor, u32 CRC32C of all before it.
 *
 * Process: apply workers write, one at a time in log order; client backends read.  Locks: none.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "access/transam.h"
#include "access/xact.h"
#include "libpq/pqformat.h"
#include "port/atomics.h"
#include "storage/fd.h"
#include "utils/fmgroids.h"
#include "utils/snapmgr.h"

#include "base/catalog/replicated_schemas.h"
#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/util/atomic_max.h"
#include "base/util/file_bytes.h"
#include "base/util/monotonic_clock.h"
#include "base/util/wal_flush.h"
#include "transaction/capture/effects/xid_floor.h"
#include "transaction/capture/effects/xid_skip.h"
#include "transaction/capture/rows/written_tables.h"
#include "transaction/sessions/writer.h"

/* A step takes a few milliseconds.  The pause leaves the disk to the journal. */
#define STEP 65536
#define STEP_PAUSE_MS 10
#define VACUUM_PAUSE_MS 1000

/* The file is this far ahead of the floor, so that it is not written for every entry. */
#define FILE_RESERVE (1024 * 1024)

/* A larger gap would take terabytes of WAL to close; the ID is taken to be wrong. */
#define LARGEST_GAP (UINT64CONST(1) << 38)

#define FLOOR_PATH QUORUM_DIRECTORY "/xid_floor"
#define FLOOR_MAGIC 0x51525846	/* QRXF */
#define FLOOR_VERSION 1
#define FLOOR_OFFSET 5
#define CRC_OFFSET 13
#define FILE_BYTES 17

typedef struct XidFloor
{
	pg_atomic_uint64 floor;		/* stays after the gap has closed, for transactions that began before */
	pg_atomic_uint64 in_file;	/* 0: there is no file, and no gap to close */
	pg_atomic_uint64 first_own; /* see xid_floor_first_own(); 0 until xid_floor_load() */
	pg_atomic_uint32 has_sent;	/* 1: the node has been the primary since the server's start */
} XidFloor;

static XidFloor *shared = NULL;
static int64 next_step_us = 0;

static void
initialize_shared(void)
{
	pg_atomic_init_u64(&shared->floor, 0);
	pg_atomic_init_u64(&shared->in_file, 0);
	pg_atomic_init_u64(&shared->first_own, 0);
	pg_atomic_init_u32(&shared->has_sent, 0);
}

const SharedArea xid_floor_area = {
	.name = "pg_quorum transaction ID floor",
	.pointer = &shared,
	.size = sizeof(XidFloor),
	.initialize = initialize_shared
};

uint64
xid_floor_lag(void)
{
	uint64		floor = pg_atomic_read_u64(&shared->floor);
	uint64		next = xid_next();

	return floor > next ? floor - next : 0;
}

uint64
xid_floor_first_own(void)
{
	return pg_atomic_read_u64(&shared->first_own);
}

/* ---- sending ---- */

/* A node that lags passes its floor on, since its tables may hold such IDs. */
static void
put_next_xid(StringInfo buffer)
{
	uint64		floor = pg_atomic_read_u64(&shared->floor);
	uint64		next = xid_next();

	pq_sendbyte(buffer, WRITESET_NEXT_XID);
	pq_sendint64(buffer, Max(floor, next));
}

uint32
xid_floor_put(StringInfo payload)
{
	if (!writer_is_single_primary() || !database_capture_is_complete())
		return 0;
	if (pg_atomic_read_u32(&shared->has_sent) == 0)
		pg_atomic_write_u32(&shared->has_sent, 1);
	put_next_xid(payload);
	return 1;
}

void
xid_floor_put_in_copy(StringInfo frame)
{
	if (!writer_is_multi_primary() && database_capture_is_complete())
		put_next_xid(frame);
}

/* ---- the file ---- */

static void
write_file(uint64 floor)
{
	StringInfoData bytes;

	initStringInfo(&bytes);
	pq_sendint32(&bytes, FLOOR_MAGIC);
	pq_sendint8(&bytes, FLOOR_VERSION);
	pq_sendint64(&bytes, floor);
	pq_sendint32(&bytes, crc_of(bytes.data, bytes.len));
	file_replace(FLOOR_PATH, FLOOR_PATH ".tmp", &bytes);
	pfree(bytes.data);
	pg_atomic_write_u64(&shared->in_file, floor);
}

/* Returns 0 if there is none. */
static uint64
read_file(void)
{
	StringInfoData content;
	const uint8 *bytes;

	if (!file_read(FLOOR_PATH, FILE_BYTES, &content))
		return 0;
	bytes = (const uint8 *) content.data;
	if (content.len == FILE_BYTES && get_uint32(bytes + CRC_OFFSET) == crc_of(bytes, CRC_OFFSET) &&
		get_uint32(bytes) == FLOOR_MAGIC && bytes[FLOOR_OFFSET - 1] == FLOOR_VERSION)
		return get_uint64(bytes + FLOOR_OFFSET);
	ereport(WARNING,
			(errcode(ERRCODE_DATA_CORRUPTED),
			 errmsg("file \"%s\" is damaged and is not used", FLOOR_PATH),
			 errdetail("Transaction IDs may go back if this node becomes the primary before it has "
					   "applied another entry.")));
	return 0;
}

static void
remove_file(void)
{
	(void) durable_unlink(FLOOR_PATH, LOG);
	pg_atomic_write_u64(&shared->in_file, 0);
}

/*
 * A crash loses the IDs that had not reached the WAL, and the server would assign them again.  Clients
 * may have seen them, so the node skips them like those of another primary.
 */
static void
skip_earlier_ids(void)
{
	uint64		first_own = Max(xid_next(), pg_atomic_read_u64(&shared->floor));

	StartTransactionCommand();
	if (quorum_sync_transaction_ids && database_capture_is_complete())
	{
		first_own += XID_MARGIN;
		(void) xid_skip_to(xid_next() + XID_MARGIN);
	}
	CommitTransactionCommand();
	atomic_raise_u64(&shared->first_own, first_own);
}

void
xid_floor_load(void)
{
	uint64		floor = read_file();

	pg_atomic_write_u64(&shared->in_file, floor);
	pg_atomic_write_u64(&shared->floor, floor);
	if (xid_floor_first_own() == 0)
		skip_earlier_ids();
}

/* ---- following ---- */

static void
raise_floor(uint64 wanted, uint64 gap)
{
	uint64		in_file = pg_atomic_read_u64(&shared->in_file);

	if (wanted > in_file)
		write_file(wanted + FILE_RESERVE);
	if (wanted > pg_atomic_read_u64(&shared->floor))
		pg_atomic_write_u64(&shared->floor, wanted);
	if (in_file != 0)
		return;
	ereport(LOG,
			(errmsg("this node is skipping " UINT64_FORMAT " transaction IDs to catch up with the cluster",
					gap)));
	shmem_wake_apply();			/* this may be a streaming worker */
}

static void
warn_of_gap(uint64 wanted, uint64 next)
{
	static bool has_warned = false;

	if (has_warned)
		return;
	has_warned = true;
	ereport(WARNING,
			(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
			 errmsg("the cluster's transaction IDs are too far ahead for this node to follow"),
			 errdetail("Another node is at " UINT64_FORMAT ", and this node at " UINT64_FORMAT ".",
					   wanted, next),
			 errhint("If that ID is right, stop this node and raise its epoch with pg_resetwal.")));
}

void
xid_floor_apply(uint64 wanted, bool is_own)
{
	uint64		next = xid_next();
	uint64		gap = wanted > next ? wanted - next : 0;

	/*
	 * A node becomes the primary only after it has applied its entries from before the server's start.
	 * Its later ones tell it nothing new.
	 */
	if (is_own && pg_atomic_read_u32(&shared->has_sent) != 0)
		return;
	atomic_raise_u64(&shared->first_own, wanted + XID_MARGIN);
	if (!quorum_sync_transaction_ids)
		return;
	if (gap > LARGEST_GAP)
		warn_of_gap(wanted, next);
	else if (gap > STEP || !xid_skip_to(wanted + XID_MARGIN))
		raise_floor(wanted, wanted + XID_MARGIN - next);
}

void
xid_floor_apply_from_copy(WriteSetReader *frame)
{
	if (frame->data.cursor == frame->data.len || frame->data.data[frame->data.cursor] != WRITESET_NEXT_XID)
		return;
	(void) writeset_read_u8(frame);
	xid_floor_apply(writeset_read_u64(frame), false);
}

void
xid_floor_catch_up(void)
{
	uint64		target = pg_atomic_read_u64(&shared->floor) + XID_MARGIN;
	uint64		step_end;
	bool		has_room;

	if (!quorum_sync_transaction_ids)
	{
		pg_atomic_write_u64(&shared->floor, 0);
		if (pg_atomic_read_u64(&shared->in_file) != 0)
			remove_file();
		return;
	}
	if (pg_atomic_read_u64(&shared->in_file) == 0 || monotonic_us() < next_step_us)
		return;

	/* A transaction per step, so that the worker's own ID does not hold back freezing. */
	step_end = xid_next() + STEP;
	StartTransactionCommand();
	has_room = xid_skip_to(Min(target, step_end));
	CommitTransactionCommand();
	next_step_us = monotonic_us() + (has_room ? STEP_PAUSE_MS : VACUUM_PAUSE_MS) * INT64CONST(1000);
	if (xid_next() < target)
		return;
	(void) wal_flush_all();		/* the WAL takes over from the file */
	remove_file();
	ereport(LOG, (errmsg("this node's transaction IDs have caught up with the cluster")));
}

long
xid_floor_timeout_ms(void)
{
	return pg_atomic_read_u64(&shared->in_file) == 0 ? -1 : Max(0, -ms_since(next_step_us)) + 1;
}

/* ---- on a primary that lags ---- */

/* The lowest of what the current transaction would report as its ID and as its snapshot's xmax. */
static uint64
lowest_reported_xid(void)
{
	uint64		next = xid_next();
	uint64		lowest = next;
	FullTransactionId own = GetTopFullTransactionIdIfAny();

	if (ActiveSnapshotSet())
		lowest -= (TransactionId) next - GetActiveSnapshot()->xmax;
	return FullTransactionIdIsValid(own) ? Min(lowest, U64FromFullTransactionId(own)) : lowest;
}

void
xid_floor_note_function(Oid function)
{
	uint64		floor;

	if (function != F_PG_CURRENT_XACT_ID && function != F_PG_CURRENT_XACT_ID_IF_ASSIGNED &&
		function != F_PG_CURRENT_SNAPSHOT && function != F_TXID_CURRENT &&
		function != F_TXID_CURRENT_IF_ASSIGNED && function != F_TXID_CURRENT_SNAPSHOT)
		return;
	floor = pg_atomic_read_u64(&shared->floor);
	if (floor == 0 || !quorum_sync_transaction_ids || !writer_is_single_primary() || lowest_reported_xid() >= floor)
		return;

	/* writer_is_single_primary() is false on a follower and in our own workers, but not in another database. */
	if (!in_quorum_database())
		return;
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("this node's transaction IDs are behind those of an earlier primary"),
			 errdetail("Replicated tables may hold IDs up to " UINT64_FORMAT ", and this transaction is at "
					   UINT64_FORMAT ".", floor, lowest_reported_xid()),
			 errhint("Retry the transaction when xid_lag in quorum.status is 0, or switch over to "
					 "another node.")));
}
