/*
 * retention.c
 *	  Creates and advances the anchor; see the header and the README.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "storage/standby.h"

#include "base/node/config.h"
#include "base/util/monotonic_clock.h"
#include "base/util/run_sql.h"
#include "cdc/slots/anchor.h"
#include "cdc/worker/retention.h"
#include "cdc/worker/server_slots.h"
#include "cdc/worker/slot_state.h"
#include "ipc/proposals/turn.h"
#include "log/markers/markers.h"

static int64
grace_ms(void)
{
	return (int64) GRACE_INTERVALS * quorum_slot_sync_interval_ms;
}

/* The LSN must be from before the call, so that the index covers every commit up to there. */
static RestartPoint
point_at(XLogRecPtr lsn)
{
	return (RestartPoint) {lsn, Max(turn_chosen_index(), turn_applied_index()), monotonic_us()};
}

bool
retention_has_anchor(void)
{
	ReplicationSlotPersistentData anchor;

	/* An anchor that came with a copy of the files, or that a user has advanced, does not count. */
	return slot_state.point_count > 0 && anchor_read(&anchor) &&
		anchor.confirmed_flush <= slot_state.points[0].lsn;
}

void
retention_create_anchor(void)
{
	ReplicationSlotPersistentData anchor;

	/* Copies that have vanished together with the anchor were not dropped by their consumers. */
	if (server_slots_find(server_slots_list(), ANCHOR_SLOT_NAME) == NULL)
		server_slots_forget_missing();
	if (slot_state.point_count > 0)
	{
		slot_state.point_count = 0;
		slot_state_save();
	}
	anchor_drop();
	run_sql("SELECT pg_create_logical_replication_slot('" ANCHOR_SLOT_NAME "', 'pgoutput')");
	if (!anchor_read(&anchor))
		return;
	slot_state.points[slot_state.point_count++] = point_at(anchor.confirmed_flush);
	slot_state_save();
	ereport(LOG,
			(errmsg("this node retains WAL for cluster slots from log index " UINT64_FORMAT " on",
					retention_first_index())));
}

static void
remove_points(int first, int count)
{
	slot_state.point_count -= count;
	memmove(&slot_state.points[first], &slot_state.points[first + count],
			(slot_state.point_count - first) * sizeof(RestartPoint));
}

/* Removes the restart point that leaves the smallest gap, so that the others stay evenly spread. */
static void
thin_out_points(void)
{
	const RestartPoint *points = slot_state.points;
	int			best = 1;

	for (int i = 2; i < slot_state.point_count - 1; i++)
		if (points[i + 1].lsn - points[i - 1].lsn < points[best + 1].lsn - points[best - 1].lsn)
			best = i;
	remove_points(best, 1);
}

static void
take_point(void)
{
	/* Decoding can restart only at a record of the running transactions. */
	XLogRecPtr	lsn = LogStandbySnapshot();

	XLogFlush(lsn);
	if (slot_state.point_count == MAX_RESTART_POINTS)
		thin_out_points();
	slot_state.points[slot_state.point_count++] = point_at(lsn);
	slot_state_save();
}

/* The file is written first, so that it never promises WAL that is gone. */
static void
advance_to(int point)
{
	if (point > 0)
	{
		remove_points(0, point);
		slot_state_save();
	}
	run_sql(psprintf("SELECT pg_replication_slot_advance('" ANCHOR_SLOT_NAME "', '%X/%X')",
					 LSN_FORMAT_ARGS(slot_state.points[0].lsn)));
}

void
retention_keep_within_limit(void)
{
	uint64		limit = (uint64) max_slot_wal_keep_size_mb * 1024 * 1024;
	bool		has_limit = max_slot_wal_keep_size_mb >= 0;
	const RestartPoint *last = &slot_state.points[slot_state.point_count - 1];
	XLogRecPtr	end = GetXLogInsertRecPtr();
	int			target = 0;

	if (ms_since(last->taken_us) >= grace_ms() / 2 || (has_limit && end - last->lsn > limit / 8))
		take_point();
	if (!has_limit || slot_state.points[0].lsn + limit / 4 * 3 >= end)
		return;
	while (target < slot_state.point_count - 1 && slot_state.points[target].lsn + limit / 2 < end)
		target++;

	/* One call moves the slot's restart_lsn only to about where the slot was confirmed before. */
	advance_to(target);
	advance_to(0);
	ereport(LOG,
			(errmsg("released WAL of cluster slots to stay within max_slot_wal_keep_size"),
			 errdetail("This node can no longer serve consumers that are below log index "
					   UINT64_FORMAT ".", retention_first_index())));
}

/* The last restart point from which this index can be served; 0 if there is none. */
static int
last_point_before(uint64 index)
{
	int			point = slot_state.point_count - 1;

	while (point > 0 && slot_state.points[point].index >= index)
		point--;
	return point;
}

void
retention_release(uint64 lowest_index, int64 reported_us)
{
	int			point = last_point_before(lowest_index);

	/* The report is also the entry after the point at which a new slot can begin. */
	while (point > 0 && slot_state.points[point].taken_us + grace_ms() * 1000 > reported_us)
		point--;
	if (point > 0)
		advance_to(point);
}

uint64
retention_first_index(void)
{
	return Max(slot_state.points[0].index, slot_state.gap_index) + 1;
}

XLogRecPtr
retention_needed_lsn(uint64 index)
{
	int			point = last_point_before(index);

	return point > 0 ? slot_state.points[point].lsn : InvalidXLogRecPtr;
}
