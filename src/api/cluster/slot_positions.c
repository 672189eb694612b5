/*
 * slot_positions.c
 *	  SQL functions for the positions of cluster slots, which PostgreSQL's own take for LSNs.
 *
 * Process: client backends.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "access/xlogreader.h"
#include "access/xlogutils.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "replication/message.h"
#include "storage/standby.h"
#include "utils/pg_lsn.h"

#include "cdc/slots/anchor.h"
#include "ipc/proposals/turn.h"
#include "log/markers/markers.h"
#include "log/markers/positions.h"
#include "transaction/reads/read_barrier.h"
#include "transaction/remote/node_check.h"

PG_FUNCTION_INFO_V1(quorum_current_position);
PG_FUNCTION_INFO_V1(quorum_index_at_position);

/* Even a marker whose transaction has aborted names an entry that every node commits. */
static bool
read_marker(XLogReaderState *reader, Marker *marker)
{
	char	   *error = NULL;
	const xl_logical_message *message;

	if (XLogReadRecord(reader, &error) == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("could not read WAL at %X/%X", LSN_FORMAT_ARGS(reader->EndRecPtr)),
				 error != NULL ? errdetail_internal("%s", error) : 0));
	if (XLogRecGetRmid(reader) != RM_LOGICALMSG_ID)
		return false;
	message = (const xl_logical_message *) XLogRecGetData(reader);
	return message->dbId == MyDatabaseId &&
		marker_parse(message->transactional, message->message, message->message_size,
					 message->message + message->prefix_size, marker);
}

static uint64
search(XLogReaderState *reader, XLogRecPtr end, XLogRecPtr position)
{
	uint64		index = index_of_position(position);
	bool		is_within_next = position_is_wide(position) ? position_offset(position) >= BEGIN_OFFSET :
		position_offset(position) == NARROW_BEGIN_OFFSET;
	uint64		found = 0;

	while (reader->EndRecPtr < end)
	{
		Marker		marker;

		CHECK_FOR_INTERRUPTS();
		if (!read_marker(reader, &marker))
			continue;
		if (marker.kind == MARKER_ENTRY_END && marker.index > index)
			return is_within_next && found == index ? marker.index : found;
		if (marker.kind == MARKER_ENTRY_END)
			found = marker.index;
		else if (marker.kind == MARKER_GAP || marker.kind == MARKER_COPY)
		{
			/* The next marker need not be that of the next entry. */
			if (marker.index > index)
				return is_within_next ? 0 : found;
			found = 0;
		}
	}
	return found;
}

/*
 * The last entry that begins at or before the position.  0: this node's WAL does not show it.  Reads the
 * WAL from the anchor on, interruptibly.
 *
 * A stream can start only at an index that has a marker, and not every index has one.  The log could
 * tell too, but it may have been compacted, whereas the WAL is retained for the slowest slot.
 */
static uint64
marker_search(XLogRecPtr position)
{
	ReplicationSlotPersistentData anchor;
	XLogReaderState *reader;
	XLogRecPtr	end;
	volatile uint64 index = 0;

	if (!anchor_read(&anchor))
		return 0;

	/* The reader sees only flushed WAL, and needs the end of a record to stop at. */
	end = LogStandbySnapshot();
	XLogFlush(end);
	reader = XLogReaderAllocate(wal_segment_size, NULL,
								XL_ROUTINE(.page_read = read_local_xlog_page,
										   .segment_open = wal_segment_open,
										   .segment_close = wal_segment_close), NULL);
	if (reader == NULL)
		ereport(ERROR, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
	PG_TRY();
	{
		XLogBeginRead(reader, anchor.restart_lsn);
		index = search(reader, end, position);
	}
	PG_FINALLY();
	{
		XLogReaderFree(reader);	/* closes its file */
	}
	PG_END_TRY();
	return index;
}

static void
catch_up(void)
{
	NodeIdentity identity;
	uint64		read_index;

	require_membership(&identity);
	if (!read_wait_for_quorum(READ_CHOSEN, &read_index))
		report_no_linearizable_read();
}

Datum
quorum_current_position(PG_FUNCTION_ARGS)
{
	catch_up();
	PG_RETURN_LSN(position_of_index(Max(turn_chosen_index(), turn_applied_index())));
}

Datum
quorum_index_at_position(PG_FUNCTION_ARGS)
{
	XLogRecPtr	position = PG_GETARG_LSN(0);
	uint64		index;

	if (!lsn_is_position(position))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("%X/%X is not a position of cluster slots", LSN_FORMAT_ARGS(position)),
				 errdetail("Positions begin at %X/%X.", LSN_FORMAT_ARGS(FIRST_POSITION)),
				 errhint("Use the LSN of a transaction's BEGIN or COMMIT, or quorum.current_position().")));
	catch_up();
	index = marker_search(position);
	if (index == 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node cannot serve cluster slots at position %X/%X",
						LSN_FORMAT_ARGS(position)),
				 errdetail("Its WAL does not have the log entry at that position."),
				 errhint("Use a later position, or switch over to a node that quorum.slots shows as able "
						 "to serve the slot.")));
	PG_RETURN_INT64((int64) index);
}
