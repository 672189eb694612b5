/*
 * piece_reader.h
 *	  The changes of a large transaction, read from its pieces in the chosen log.  Process: apply worker and its helpers.
 */
#ifndef QUORUM_PIECE_READER_H
#define QUORUM_PIECE_READER_H

#include "postgres.h"

#include "lib/stringinfo.h"

#include "log/entries/chosen_log.h"
#include "log/entries/piece.h"
#include "log/entries/writeset.h"

/* Puts a group's stream together, piece by piece, and takes it apart into changes. */
typedef struct ChangeStream
{
	StringInfoData bytes;		/* what was put in and not taken yet begins at its cursor */
	bool		is_ended;		/* no more pieces come */
} ChangeStream;

extern void change_stream_begin(ChangeStream *stream);	/* in the current memory context */
extern void change_stream_put(ChangeStream *stream, const char *piece, uint32 length);

/*
 * Sets a write set reader over what follows and is to be read before the next call: one change, or several that belong together.  False: more pieces are needed
 * for it, or that was all.
 */
extern bool change_stream_take(ChangeStream *stream, WriteSetReader *changes);

/* Undoes the last take, of which nothing was read. */
extern void change_stream_put_back(ChangeStream *stream, const WriteSetReader *changes);

/* The head of an entry that is a piece of that group; false: it is not. */
extern bool piece_read_head(const LogItem *item, uint64 group, PieceHead *head);

/* All pieces of an entry, one after the other. */
typedef struct PieceReader
{
	uint64		group;
	uint32		piece_count;
	uint32		pieces_read;
	uint64	   *indexes;		/* of the pieces */
	ChangeStream stream;
	MemoryContext context;		/* of the piece that is being read */
} PieceReader;

extern void piece_reader_begin(PieceReader *reader, const WriteSetHeader *header);

/* Like change_stream_take(), but false only at the end. */
extern bool piece_reader_next(PieceReader *reader, WriteSetReader *changes);

#endif							/* QUORUM_PIECE_READER_H */
