/*
 * chunk.c
 *	  Encodes and decodes the header of a chunk; see chunk.h.
 *
 * Process: client backends write it; the consensus worker, compactor and apply workers read it.
 */
#include "postgres.h"

#include "base/util/file_bytes.h"
#include "log/entries/chunk.h"

#define EARLY_DATA 5			/* the kind byte of an early chunk */

bool
chunk_peek(const char *payload, Size length, ChunkHead *head)
{
	const uint8 *bytes = (const uint8 *) payload;

	if (length < CHUNK_HEAD_BYTES || (bytes[0] != CHUNK_MARK && bytes[0] != CHUNK_TAGGED_MARK) ||
		bytes[1] > EARLY_DATA)
		return false;
	head->is_tagged = bytes[0] == CHUNK_TAGGED_MARK;
	head->is_early = bytes[1] == EARLY_DATA;
	head->kind = head->is_early ? CHUNK_DATA : (ChunkKind) bytes[1];
	head->group = get_uint64(bytes + 2);
	head->number = get_uint32(bytes + 10);
	head->earlier_index = get_uint64(bytes + 14);
	return true;
}

void
chunk_encode_head(char *bytes, const ChunkHead *head)
{
	uint8	   *place = (uint8 *) bytes;

	place[0] = head->is_tagged ? CHUNK_TAGGED_MARK : CHUNK_MARK;
	place[1] = head->is_early ? EARLY_DATA : (uint8) head->kind;
	put_uint64(place + 2, head->group);
	put_uint32(place + 10, head->number);
	put_uint64(place + 14, head->earlier_index);
}
