/*
 * chunk.h
 *	  A chunk of a streamed transaction: a log entry that has no effect by itself.
 *
 * A transaction that does not fit into one entry is sent in chunks, and a final entry decides the
 * outcome of the whole group (WRITESET_PIECES in writeset.h).  A chunk consists of:
 *	 u8 'P', u8 ChunkKind, u64 group, u32 chunk number (from 0),
 *	 u64 log index of the chunk whose number is lower by CHUNKS_IN_FLIGHT (0 if none),
 *	 and a part of the group's stream.
 *
 * In a tagged database (base/catalog/instance.h), a chunk of changes begins with 'T' instead, and has
 * the u32 tag before its part of the stream.
 *
 * The stream holds the transaction's changes in order, each preceded by its u32 length.  It may be
 * split at any byte.
 *
 * A chunk of changes that is sent before COMMIT is "early" (transaction/commit/early_chunks.h).  It
 * has another kind byte, but counts like any other.
 *
 * The final entry lists the newest chunks, and each chunk points to an earlier one whose index its
 * sender already knew.  So all chunks can be found, however many there are.  chunk_groups.h tracks
 * the open groups.
 */
#ifndef QUORUM_CHUNK_H
#define QUORUM_CHUNK_H

#include "postgres.h"

#define LOG_ENTRY_MAX_BYTES (256 * 1024)	/* from log format 3 on */
#define CHUNKS_IN_FLIGHT 4			/* most chunks that a group has in flight */
#define CHUNK_MARK 'P'				/* in the place of a write set's version */
#define CHUNK_TAGGED_MARK 'T'		/* from log format 5 on */
#define CHUNK_HEAD_BYTES 22
#define DATABASE_TAG_BYTES 4

typedef enum ChunkKind
{
	CHUNK_DATA = 0,
	CHUNK_CANCELED,				/* no more chunks and no final entry follow */
	CHUNK_REQUEST,				/* confirmation.h; these two from log format 4 on */
	CHUNK_ANSWER,

	/*
	 * From log format 5 on: COMMIT has begun after early chunks.  earlier_index is that of chunk 0.  With
	 * 0 there, it is a keepalive: COMMIT is still waiting for the replicas.
	 */
	CHUNK_COMMITTING
} ChunkKind;

typedef struct ChunkHead
{
	ChunkKind	kind;
	uint64		group;
	uint32		number;
	uint64		earlier_index;
	bool		is_tagged;
	bool		is_early;		/* only for CHUNK_DATA, from log format 5 on */
} ChunkHead;

/* Returns true, and fills *head, if the entry is a chunk. */
extern bool chunk_peek(const char *payload, Size length, ChunkHead *head);

/* Where the stream begins in a chunk of changes. */
static inline Size
chunk_stream_offset(bool is_tagged)
{
	return CHUNK_HEAD_BYTES + (is_tagged ? DATABASE_TAG_BYTES : 0);
}

/* Writes CHUNK_HEAD_BYTES bytes. */
extern void chunk_encode_head(char *bytes, const ChunkHead *head);

#endif							/* QUORUM_CHUNK_H */
