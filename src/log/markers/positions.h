/*
 * positions.h
 *	  Positions: what the consumers of cluster slots see in place of LSNs.
 *
 * A position names a log index and an offset.  Offset 0 is the end of that entry.  The other offsets
 * are the range of the next entry that has a marker, because that entry's own index is not known until
 * its last change has been sent.  So a position, rounded down, says what a consumer has received whole.
 *
 * Release 1.2 gave each index 16 positions ("narrow").  The indexes after the entry that raised the log
 * format to 5 have 65536 each ("wide").  Wide positions lie above all narrow ones, so the scale only
 * rises, and a position can be read without knowing where the switch was.  They stay below 2^63 for
 * 44 years at 50,000 entries a second.
 *
 * Consumers store positions, so none of these numbers may ever change.  See docs/internals/DECODING.md.
 */
#ifndef QUORUM_POSITIONS_H
#define QUORUM_POSITIONS_H

#include "postgres.h"

#include "access/xlogdefs.h"

#define FIRST_POSITION (UINT64CONST(1) << 62)	/* no WAL gets this far */
#define FIRST_WIDE_POSITION (FIRST_POSITION + (UINT64CONST(1) << 52))

#define NARROW_STEP 16
#define NARROW_BEGIN_OFFSET 8	/* BEGIN, and the commit LSN too */

#define WIDE_STEP 65536
#define BEGIN_OFFSET 256		/* leaves room for the length of the preceding COMMIT */
#define FIRST_CHANGE_OFFSET 512
#define COMMIT_OFFSET 61440		/* the commit LSN; all changes are below it */
#define RECEIVED_OFFSET 65520	/* from here on, the consumer has the entry of this range too */

static inline bool
lsn_is_position(XLogRecPtr lsn)
{
	return lsn >= FIRST_POSITION;
}

static inline bool
position_is_wide(XLogRecPtr position)
{
	return position >= FIRST_WIDE_POSITION;
}

static inline uint32
position_offset(XLogRecPtr position)
{
	return position % (position_is_wide(position) ? WIDE_STEP : NARROW_STEP);
}

/* Rounds down. */
static inline uint64
index_of_position(XLogRecPtr position)
{
	return position_is_wide(position) ? (position - FIRST_WIDE_POSITION) / WIDE_STEP :
		(position - FIRST_POSITION) / NARROW_STEP;
}

/* The end of that entry.  Equal on all nodes that know the log up to the index. */
extern XLogRecPtr position_of_index(uint64 index);

/* The last entry that a consumer of this plugin has, if it confirms this position. */
extern uint64 index_confirmed_by(XLogRecPtr position, const char *plugin);

#endif							/* QUORUM_POSITIONS_H */
