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
 * Returns the end of the WAL inserted so far.  If the last record ends exactly at a page boundary,
 * the insert position is after the header of the next page.  That page does not exist yet, and
 * flushing up to it would be an error.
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
