/*
 * former_member.c
 *	  The file that records a departure from a cluster; see the header.
 *
 * It consists of 32-bit big-endian words: the version, the flags, the numbers of databases and of copies,
 * four words for each copy, the OIDs of the databases, their tags, the OIDs of the tables, and a CRC32C of all that.
 */
#include "postgres.h"

#include <unistd.h>

#include "libpq/pqformat.h"
#include "storage/fd.h"
#include "utils/memutils.h"

#include "base/node/former_member.h"
#include "base/node/identity.h"
#include "base/node/shmem.h"
#include "base/util/file_bytes.h"

#define DIRECTORY "pg_quorum"
#define PATH DIRECTORY "/pgsql_tmp_former_member"	/* quorumctl/commands/leave.py has this name too */
#define VERSION 1
#define HEADER_WORDS 4
#define COPY_WORDS 4
#define WORD_BYTES 4
#define MAX_BYTES (64 * 1024 * 1024)

#define FLAG_REPORTS_STANDBY 1
#define FLAG_REJOINING 2
#define FLAG_WHOLE_DATABASES 4
#define FLAG_SAME_HISTORY 8

static pg_atomic_uint64 *change_count = NULL;

const SharedArea former_member_area = {
	.name = "pg_quorum former member",
	.pointer = &change_count,
	.size = sizeof(pg_atomic_uint64)
};

static uint32
word_at(const StringInfoData *bytes, int place)
{
	return get_uint32((const uint8 *) bytes->data + (Size) place * WORD_BYTES);
}

/* A damaged file still shows that the server has left, so all of its databases report a standby. */
static void
decode(const StringInfoData *bytes, FormerMember *record)
{
	int			crc_place = bytes->len / WORD_BYTES - 1;
	int			start = HEADER_WORDS;
	uint32		flags;

	if (bytes->len % WORD_BYTES != 0 || crc_place < HEADER_WORDS || word_at(bytes, 0) != VERSION ||
		word_at(bytes, crc_place) != crc_of(bytes->data, bytes->len - WORD_BYTES))
	{
		record->must_report_standby = true;
		return;
	}
	flags = word_at(bytes, 1);
	record->must_report_standby = (flags & FLAG_REPORTS_STANDBY) != 0;
	record->is_rejoining = (flags & FLAG_REJOINING) != 0;
	record->has_same_history = (flags & FLAG_SAME_HISTORY) != 0;
	record->has_whole_databases = (flags & FLAG_WHOLE_DATABASES) != 0;
	for (uint32 left = word_at(bytes, 3); left > 0 && start + COPY_WORDS <= crc_place; left--, start += COPY_WORDS)
	{
		FormerCopy *copy = palloc(sizeof(FormerCopy));

		copy->table_id = (uint64) word_at(bytes, start) << 32 | word_at(bytes, start + 1);
		copy->relid = word_at(bytes, start + 2);
		copy->name_hash = word_at(bytes, start + 3);
		record->copies = lappend(record->copies, copy);
	}
	for (int i = start; i < crc_place; i++)
	{
		uint64		place = i - start;
		uint64		count = word_at(bytes, 2);
		List	  **list = place < count ? &record->databases : place < 2 * count ? &record->tags : &record->tables;

		*list = lappend_oid(*list, word_at(bytes, i));
	}
}

const FormerMember *
former_member_get(void)
{
	static uint64 read_at = PG_UINT64_MAX;
	static FormerMember record;
	static bool exists = false;
	uint64		count = pg_atomic_read_u64(change_count);
	StringInfoData bytes;

	if (count == read_at)
		return exists ? &record : NULL;
	list_free(record.databases);
	list_free(record.tags);
	list_free(record.tables);
	list_free_deep(record.copies);
	memset(&record, 0, sizeof(record));
	exists = file_read(PATH, MAX_BYTES, &bytes);
	if (exists)
	{
		MemoryContext caller_context = MemoryContextSwitchTo(TopMemoryContext);

		decode(&bytes, &record);
		MemoryContextSwitchTo(caller_context);
		pfree(bytes.data);
	}
	read_at = count;
	return exists ? &record : NULL;
}

bool
former_member_had_database(const FormerMember *record, Oid database)
{
	return record->databases == NIL || list_member_oid(record->databases, database);
}

static void
write_file(const FormerMember *record)
{
	StringInfoData bytes;
	ListCell   *cell;

	initStringInfo(&bytes);
	pq_sendint32(&bytes, VERSION);
	pq_sendint32(&bytes, (record->must_report_standby ? FLAG_REPORTS_STANDBY : 0) |
				 (record->is_rejoining ? FLAG_REJOINING : 0) |
				 (record->has_same_history ? FLAG_SAME_HISTORY : 0) |
				 (record->has_whole_databases ? FLAG_WHOLE_DATABASES : 0));
	pq_sendint32(&bytes, list_length(record->databases));
	pq_sendint32(&bytes, list_length(record->copies));
	foreach(cell, record->copies)
	{
		const FormerCopy *copy = lfirst(cell);

		pq_sendint64(&bytes, copy->table_id);
		pq_sendint32(&bytes, copy->relid);
		pq_sendint32(&bytes, copy->name_hash);
	}
	foreach(cell, record->databases)
		pq_sendint32(&bytes, lfirst_oid(cell));
	for (int i = 0; i < list_length(record->databases); i++)
		pq_sendint32(&bytes, i < list_length(record->tags) ? list_nth_oid(record->tags, i) : 0);
	foreach(cell, record->tables)
		pq_sendint32(&bytes, lfirst_oid(cell));
	pq_sendint32(&bytes, crc_of(bytes.data, bytes.len));

	/* A restored backup may lack the directory.  If that cannot be created, the write reports it. */
	if (MakePGDirectory(DIRECTORY) == 0)
		fsync_fname(".", true);
	file_replace(PATH, PATH ".tmp", &bytes);
}

void
former_member_write(const FormerMember *record)
{
	Assert(LWLockHeldByMeInMode(QuorumShmem->log_state_lock, LW_EXCLUSIVE));
	if (record != NULL)
		write_file(record);
	else if (access(PATH, F_OK) == 0)
		(void) durable_unlink(PATH, ERROR);
	pg_atomic_fetch_add_u64(change_count, 1);
}

void
former_member_forget_tags(void)
{
	const FormerMember *earlier = former_member_get();
	FormerMember record;

	if (earlier == NULL)
		return;
	record = *earlier;
	record.tags = NIL;
	record.copies = NIL;
	LWLockAcquire(QuorumShmem->log_state_lock, LW_EXCLUSIVE);
	former_member_write(&record);
	LWLockRelease(QuorumShmem->log_state_lock);
}

void
former_member_forget_if_member(void)
{
	if (former_member_get() == NULL)
		return;

	/* A node that leaves writes the record and gives up its identity under one hold of the lock. */
	LWLockAcquire(QuorumShmem->log_state_lock, LW_EXCLUSIVE);
	if (identity_exists())
		former_member_write(NULL);
	LWLockRelease(QuorumShmem->log_state_lock);
}
