/*
 * entry_database.c
 *	  Reads the tag of an entry; see the header.  Process: any.  Locks: none.
 */
#include "postgres.h"

#include "base/util/file_bytes.h"
#include "log/entries/entry_database.h"
#include "log/entries/writeset.h"

static uint8
flags_of(const LogItem *item)
{
	char		bytes[WRITESET_FLAGS_OFFSET + 1];

	if (item->verdict != LOG_VERDICT_APPLY || item->length < sizeof(bytes))
		return 0;
	chosen_log_read_head(item, bytes, sizeof(bytes));
	return (uint8) bytes[WRITESET_FLAGS_OFFSET];
}

static bool
is_tagged_chunk(const LogItem *item)
{
	char		mark = 0;

	if (item->verdict == LOG_VERDICT_PIECE)
		chosen_log_read_head(item, &mark, 1);
	return mark == CHUNK_TAGGED_MARK;
}

uint32
entry_database_tag(const LogItem *item)
{
	char		bytes[Max(WRITESET_HEADER_BYTES, CHUNK_HEAD_BYTES) + DATABASE_TAG_BYTES];
	uint32		offset = item->verdict == LOG_VERDICT_PIECE ? CHUNK_HEAD_BYTES : WRITESET_HEADER_BYTES;

	if (item->length < offset + DATABASE_TAG_BYTES ||
		((flags_of(item) & WRITESET_DATABASE) == 0 && !is_tagged_chunk(item)))
		return 0;
	chosen_log_read_head(item, bytes, offset + DATABASE_TAG_BYTES);
	return get_uint32((const uint8 *) bytes + offset);
}

bool
entry_orders_databases(const LogItem *item)
{
	return (flags_of(item) & (WRITESET_ALONE | WRITESET_PIECES)) != 0;
}
