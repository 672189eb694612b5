/*
 * slot_state.c
 *	  The file "slots"; see the header.
 *
 * Format, big endian: u32 version; u64 resync_lsn; u64 gap_index; u32 number of restart points, each
 * u64 LSN and u64 index; u32 number of slots, each NAMEDATALEN bytes and u64 id; u32 CRC32C of all that.
 */
#include "postgres.h"

#include "libpq/pqformat.h"
#include "storage/fd.h"
#include "utils/builtins.h"
#include "utils/memutils.h"

#include "base/node/shmem.h"
#include "base/util/file_bytes.h"
#include "base/util/monotonic_clock.h"
#include "cdc/worker/slot_state.h"

#define STATE_PATH QUORUM_DIRECTORY "/slots"
#define STATE_VERSION 1

SlotState	slot_state;

static bool equals_file = false;
static uint64 loaded_generation = 0;

static void
add_known_slot(const char *name, int64 id)
{
	MemoryContext old_context = MemoryContextSwitchTo(TopMemoryContext);
	KnownSlot  *slot = palloc(sizeof(KnownSlot));

	namestrcpy(&slot->name, name);
	slot->id = id;
	slot_state.known_slots = lappend(slot_state.known_slots, slot);
	MemoryContextSwitchTo(old_context);
}

/* False: it is damaged, or of a later version. */
static bool
parse(StringInfo content)
{
	const uint8 *bytes = (const uint8 *) content->data;
	uint32		count;

	content->len -= sizeof(uint32);
	if (content->len < 3 * (int) sizeof(uint32) ||
		get_uint32(bytes + content->len) != crc_of(bytes, content->len) ||
		pq_getmsgint(content, 4) != STATE_VERSION)
		return false;
	slot_state.resync_lsn = pq_getmsgint64(content);
	slot_state.gap_index = pq_getmsgint64(content);
	count = pq_getmsgint(content, 4);
	if (count > MAX_RESTART_POINTS)
		return false;
	for (; count > 0; count--)
	{
		RestartPoint *point = &slot_state.points[slot_state.point_count++];

		point->lsn = pq_getmsgint64(content);
		point->index = pq_getmsgint64(content);
		point->taken_us = monotonic_us();
	}
	for (count = pq_getmsgint(content, 4); count > 0; count--)
	{
		const char *name = pq_getmsgbytes(content, NAMEDATALEN);

		add_known_slot(name, pq_getmsgint64(content));
	}
	return true;
}

void
slot_state_load(void)
{
	uint64		generation = pg_atomic_read_u64(&QuorumShmem->identity_generation);
	StringInfoData content;

	if (equals_file && generation == loaded_generation)
		return;
	list_free_deep(slot_state.known_slots);
	memset(&slot_state, 0, sizeof(slot_state));
	if (file_read(STATE_PATH, MaxAllocSize / 2, &content) && !parse(&content))
		ereport(WARNING,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("ignoring invalid file \"%s\"", STATE_PATH),
				 errdetail("This node can serve a cluster slot again once its consumer has caught up.")));
	equals_file = true;
	loaded_generation = generation;
}

void
slot_state_save(void)
{
	StringInfoData content;
	ListCell   *cell;

	equals_file = false;
	initStringInfo(&content);
	pq_sendint32(&content, STATE_VERSION);
	pq_sendint64(&content, slot_state.resync_lsn);
	pq_sendint64(&content, slot_state.gap_index);
	pq_sendint32(&content, slot_state.point_count);
	for (int i = 0; i < slot_state.point_count; i++)
	{
		pq_sendint64(&content, slot_state.points[i].lsn);
		pq_sendint64(&content, slot_state.points[i].index);
	}
	pq_sendint32(&content, list_length(slot_state.known_slots));
	foreach(cell, slot_state.known_slots)
	{
		const KnownSlot *slot = lfirst(cell);

		pq_sendbytes(&content, NameStr(slot->name), NAMEDATALEN);
		pq_sendint64(&content, slot->id);
	}
	pq_sendint32(&content, crc_of(content.data, content.len));
	file_replace(STATE_PATH, STATE_PATH ".tmp", &content);
	equals_file = true;
}

KnownSlot *
slot_state_find(const char *name)
{
	ListCell   *cell;

	foreach(cell, slot_state.known_slots)
		if (namestrcmp(&((KnownSlot *) lfirst(cell))->name, name) == 0)
			return lfirst(cell);
	return NULL;
}

void
slot_state_remember(const char *name, int64 id)
{
	Assert(slot_state_find(name) == NULL);
	add_known_slot(name, id);
	slot_state_save();
}

void
slot_state_forget(const char *name)
{
	KnownSlot  *slot = slot_state_find(name);

	if (slot == NULL)
		return;
	slot_state.known_slots = list_delete_ptr(slot_state.known_slots, slot);
	pfree(slot);
	slot_state_save();
}
