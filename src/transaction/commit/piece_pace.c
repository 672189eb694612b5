/*
 * piece_pace.c
 *	  Limits how far the sender of chunks may be ahead of streaming apply.  See piece_pace.h.
 *
 * Locks: none of its own.
 */
#include "postgres.h"

#include "base/util/monotonic_clock.h"
#include "ipc/bulk_flow.h"
#include "log/entries/piece.h"
#include "transaction/commit/piece_pace.h"

#define MIN_WINDOW 2
#define MAX_WINDOW 64
#define QUICK_US INT64CONST(250000)
#define SLOW_US INT64CONST(500000)

typedef struct SentPiece
{
	uint64		log_index;		/* 0: not chosen yet */
	int64		chosen_us;
} SentPiece;

typedef struct Pace
{
	uint32		performed;		/* all chunks below this number have been applied */
	uint32		ahead;			/* window size, in chunks */
	int64		shrunk_us;		/* when the window last shrank */
	SentPiece	pieces[MAX_WINDOW]; /* ring buffer, indexed by chunk number */
} Pace;

static Pace pace;

static SentPiece *
sent_piece(uint32 number)
{
	return &pace.pieces[number % MAX_WINDOW];
}

void
piece_pace_begin(void)
{
	memset(&pace, 0, sizeof(pace));
	pace.ahead = PIECES_SIDE_BY_SIDE;
}

void
piece_pace_resume(void)
{
	pace.shrunk_us = monotonic_us();	/* so the earlier chunks cannot shrink the window */
}

void
piece_pace_note_chosen(uint32 number, uint64 log_index)
{
	sent_piece(number)->log_index = log_index;
	sent_piece(number)->chosen_us = monotonic_us();
}

static void
adapt(const SentPiece *piece, int64 now_us)
{
	int64		took_us = now_us - piece->chosen_us;

	/*
	 * Additive increase, multiplicative decrease.  A slow chunk that was chosen before the last
	 * decrease says nothing about the current window, so it does not shrink it again.
	 */
	if (took_us < QUICK_US)
		pace.ahead = Min(pace.ahead + 1, MAX_WINDOW);
	else if (took_us > SLOW_US && piece->chosen_us > pace.shrunk_us)
	{
		pace.ahead = Max(pace.ahead / 2, MIN_WINDOW);
		pace.shrunk_us = now_us;
	}
}

static void
note_applied(uint32 sent, uint64 performed_index)
{
	int64		now_us = monotonic_us();

	for (; pace.performed < sent; pace.performed++)
	{
		const SentPiece *piece = sent_piece(pace.performed);

		if (piece->log_index == 0 || piece->log_index > performed_index)
			return;
		adapt(piece, now_us);
	}
}

bool
piece_pace_allows(uint32 number)
{
	Assert(number >= pace.performed);
	for (int look = 0; look < 2; look++)
	{
		/* Before waiting, check once more, this time asking for the latch to be set. */
		uint64		performed_index = bulk_flow_performed_index(look > 0);

		if (performed_index == BULK_FLOW_NOBODY_PERFORMS)
			pace.performed = number;
		else
			note_applied(number, performed_index);
		if (number - pace.performed < pace.ahead)
		{
			sent_piece(number)->log_index = 0;
			return true;
		}
	}
	return false;
}
