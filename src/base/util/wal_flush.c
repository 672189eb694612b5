/*
 * wal_flush.c
 *	  See wal_flush.h.
 *
 * Locks: those of the server's XLogFlush().
 */
#include "postgres.h"

#include "access/xlog.h"
#include "access/xlog_internal.h"

#include "base/util/wal_flush.h"

/*
 * Where the WAL that was inserted so far ends.  When the last record ends with its page, the server's position is behind the header of the next page, of
 * which nothing exists yet, and to flush up to there is an error.
 */
static XLogRecPtr
end_of_wal(void)
{
	XLogRecPtr	position = GetXLogInsertRecPtr();

	if (XLogSegmentOffset(position, wal_segment_size) == SizeOfXLogLongPHD)
		return position - SizeOfXLogLongPHD;
	if (position % XLOG_BLCKSZ == SizeOfXLogShortPHD)
		return position - SizeOfXLogShortPHD;
	return position;
}

XLogRecPtr
wal_flush_all(void)
{
	XLogRecPtr	end = end_of_wal();

	XLogFlush(end);
	return end;
}
