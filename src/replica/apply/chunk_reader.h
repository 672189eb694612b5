/*
 * chunk_reader.h
 *	  Reads the changes of a large transaction from its chunks in the chosen log.  Runs in the apply
 *	  worker and its helper processes.
 */
#ifndef QUORUM_CHUNK_READER_H
#define QUORUM_CHUNK_READER_H

#include "postgres.h"

#include "lib/stringinfo.h"

#include "log/entries/chosen_log.h"
#include "log/entries/chunk.h"
#include "log/entries/writeset.h"

/* Reassembles a transaction's stream from its chunks, and splits it into changes. */
typedef struct ChangeStream
{
	StringInfoData bytes;		/* unconsumed bytes begin at its cursor */
	bool		is_ended;		/* no more chunks will follow */
} ChangeStream;

extern void change_stream_begin(ChangeStream *stream);	/* in the current memory context */
extern void change_stream_put(ChangeStream *stream, const char *chunk, uint32 length);

/*
 * Points the reader at the next change, or at several that belong together.  They must be read
 * before the next call.  Returns false if more chunks are needed, or at the end of the stream.
 */
extern bool change_stream_take(ChangeStream *stream, WriteSetReader *changes);

/* Undoes the last change_stream_take(), provided that nothing was read from it. */
extern void change_stream_put_back(ChangeStream *stream, const WriteSetReader *changes);

/* Reads the head of a chunk.  Returns false if the entry is not a chunk of that group. */
extern bool chunk_read_head(const LogItem *item, uint64 group, ChunkHead *head);

/* Reads all chunks of a final entry in order. */
typedef struct ChunkReader
{
	uint64		group;
	uint32		chunk_count;
	uint32		chunks_read;
	uint64	   *indexes;		/* log indexes of the chunks */
	ChangeStream stream;
	MemoryContext context;		/* for the chunk being read */
} ChunkReader;

extern void chunk_reader_begin(ChunkReader *reader, const WriteSetHeader *header);

/* Like change_stream_take(), but false only at the end. */
extern bool chunk_reader_next(ChunkReader *reader, WriteSetReader *changes);

#endif							/* QUORUM_CHUNK_READER_H */
