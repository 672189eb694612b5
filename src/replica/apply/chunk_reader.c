/*
 * chunk_reader.c
 *	  Reads the changes of a large transaction from its chunks.  See chunk_reader.h.
 *
 * Keeps at most one chunk and one change in memory, plus eight bytes for each chunk.  Must never
 * trust the bytes, which come from a peer.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "port/pg_bswap.h"
#include "utils/memutils.h"

#include "log/entries/chunk.h"
#include "replica/apply/chunk_reader.h"

/* ---- the stream ---- */

void
change_stream_begin(ChangeStream *stream)
{
	initStringInfo(&stream->bytes);
	stream->is_ended = false;
}

/* Appends a chunk, after discarding the bytes that have been consumed. */
void
change_stream_put(ChangeStream *stream, const char *chunk, uint32 length)
{
	StringInfo	bytes = &stream->bytes;
	Size		offset = chunk_stream_offset(chunk[0] == CHUNK_TAGGED_MARK);

	bytes->len -= bytes->cursor;
	memmove(bytes->data, bytes->data + bytes->cursor, bytes->len);
	bytes->cursor = 0;
	appendBinaryStringInfo(bytes, chunk + offset, (int) (length - offset));
}

/* Gets the length of the change at that offset.  Returns false if the change is incomplete. */
static bool
peek_change(const ChangeStream *stream, Size offset, uint32 *length)
{
	Size		left = stream->bytes.len - offset;

	if (left < sizeof(uint32))
		return false;
	memcpy(length, stream->bytes.data + offset, sizeof(uint32));
	*length = pg_ntoh32(*length);
	if (*length == 0)
		writeset_malformed("a change in its chunks is empty");
	return left - sizeof(uint32) >= *length;
}

/*
 * Tables linked by a foreign key must be truncated in one statement, so consecutive TRUNCATEs are
 * merged by removing the lengths between them.  Returns false if the next change is needed first.
 */
static bool
join_truncates(ChangeStream *stream, uint32 *length)
{
	StringInfo	bytes = &stream->bytes;
	char	   *first = bytes->data + bytes->cursor + sizeof(uint32);

	while (first[0] == WRITESET_TRUNCATE)
	{
		char	   *next = first + *length;
		uint32		next_length;

		if (!peek_change(stream, next - bytes->data, &next_length))
			return stream->is_ended;
		if (next[sizeof(uint32)] != WRITESET_TRUNCATE)
			break;
		memmove(next, next + sizeof(uint32), bytes->data + bytes->len - (next + sizeof(uint32)));
		bytes->len -= sizeof(uint32);
		*length += next_length;
		next_length = pg_hton32(*length);
		memcpy(bytes->data + bytes->cursor, &next_length, sizeof(uint32));
	}
	return true;
}

bool
change_stream_take(ChangeStream *stream, WriteSetReader *changes)
{
	StringInfo	bytes = &stream->bytes;
	uint32		length;

	if (!peek_change(stream, bytes->cursor, &length) || !join_truncates(stream, &length))
	{
		if (stream->is_ended && bytes->cursor != bytes->len)
			writeset_malformed("its chunks end within a change");
		return false;
	}
	memset(changes, 0, sizeof(*changes));
	changes->header.change_count = PG_UINT32_MAX;	/* limited only by the number of bytes */
	changes->data.data = bytes->data + bytes->cursor + sizeof(uint32);
	changes->data.len = (int) length;
	changes->data.maxlen = (int) length + 1;	/* the buffer always has one more byte */
	bytes->cursor += (int) (sizeof(uint32) + length);
	return true;
}

void
change_stream_put_back(ChangeStream *stream, const WriteSetReader *changes)
{
	stream->bytes.cursor -= (int) sizeof(uint32) + changes->data.len;
	Assert(stream->bytes.cursor >= 0);
}

/* ---- the chunks of an entry ---- */

bool
chunk_read_head(const LogItem *item, uint64 group, ChunkHead *head)
{
	char		bytes[CHUNK_HEAD_BYTES];

	if (item->verdict != LOG_VERDICT_PIECE || item->length < sizeof(bytes))
		return false;
	chosen_log_read_head(item, bytes, sizeof(bytes));
	return chunk_peek(bytes, sizeof(bytes), head) && head->group == group;
}

static void
check_chunk(const ChunkReader *reader, uint32 number, const LogItem *item, ChunkHead *head)
{
	if (!chunk_read_head(item, reader->group, head) || head->kind != CHUNK_DATA || head->number != number)
		writeset_malformed("it refers to a chunk of another transaction");
}

/* Walks backwards: each chunk has the log index of the one CHUNKS_IN_FLIGHT before it. */
static void
find_chunks(ChunkReader *reader, const WriteSetHeader *header)
{
	for (uint32 i = 0; i < reader->chunk_count; i++)
	{
		uint32		number = reader->chunk_count - 1 - i;
		LogItem		item;
		ChunkHead	head;

		if (i < CHUNKS_IN_FLIGHT)
			reader->indexes[number] = header->newest_pieces[i];
		CHECK_FOR_INTERRUPTS();
		chosen_log_read_item(reader->indexes[number], &item);
		check_chunk(reader, number, &item, &head);
		if (number >= CHUNKS_IN_FLIGHT)
			reader->indexes[number - CHUNKS_IN_FLIGHT] = head.earlier_index;
	}
}

void
chunk_reader_begin(ChunkReader *reader, const WriteSetHeader *header)
{
	memset(reader, 0, sizeof(*reader));
	reader->group = header->piece_group;
	reader->chunk_count = header->piece_count;
	reader->indexes = palloc_extended((Size) header->piece_count * sizeof(uint64), MCXT_ALLOC_HUGE);
	reader->context = AllocSetContextCreate(CurrentMemoryContext, "quorum piece", ALLOCSET_DEFAULT_SIZES);
	find_chunks(reader, header);
	change_stream_begin(&reader->stream);
}

bool
chunk_reader_next(ChunkReader *reader, WriteSetReader *changes)
{
	while (!change_stream_take(&reader->stream, changes))
	{
		MemoryContext old_context;
		LogItem		item;

		if (reader->chunks_read == reader->chunk_count)
		{
			if (reader->stream.is_ended)
				return false;
			reader->stream.is_ended = true;
			continue;
		}
		chosen_log_read_item(reader->indexes[reader->chunks_read++], &item);
		old_context = MemoryContextSwitchTo(reader->context);
		change_stream_put(&reader->stream, chosen_log_read_payload(&item), item.length);
		MemoryContextSwitchTo(old_context);
		MemoryContextReset(reader->context);
	}
	return true;
}
