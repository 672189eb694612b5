/*
 * piece.h
 *	  A piece of a large transaction: an entry that takes no effect by itself.
 *
 * What does not fit into one entry travels in pieces, and a last entry decides about all of them (writeset.h: WRITESET_PIECES).  Bytes of a piece:
 *	 u8 'P', u8 PieceKind, u64 group, u32 number from 0, u64 log index of the piece whose number is lower by PIECES_SIDE_BY_SIDE (0: there is none), and a
 *	 part of the group's stream.
 * The stream is all changes of the transaction in their order, each with its length (u32) before it, cut anywhere.
 *
 * The last entry names its newest pieces, and each piece the one before it that its sender knew of, so that all are found whatever their number.
 * Which groups are on their way: piece_groups.h.
 */
#ifndef QUORUM_PIECE_H
#define QUORUM_PIECE_H

#include "postgres.h"

#define LOG_ENTRY_MAX_BYTES (256 * 1024)	/* from log format 3 on */
#define PIECES_SIDE_BY_SIDE 4		/* a group has at most so many under way */
#define PIECE_MARK 'P'				/* where a write set has its version */
#define PIECE_HEAD_BYTES 22

typedef enum PieceKind
{
	PIECE_DATA = 0,
	PIECE_GIVEN_UP,				/* no more come, and no last entry */
	PIECE_REQUEST,				/* confirmation.h; these two from log format 4 on */
	PIECE_ANSWER
} PieceKind;

typedef struct PieceHead
{
	PieceKind	kind;
	uint64		group;
	uint32		number;
	uint64		earlier_index;
} PieceHead;

/* Is the entry a piece?  Then *head is filled. */
extern bool piece_peek(const char *payload, Size length, PieceHead *head);

/* PIECE_HEAD_BYTES. */
extern void piece_encode_head(char *bytes, const PieceHead *head);

#endif							/* QUORUM_PIECE_H */
