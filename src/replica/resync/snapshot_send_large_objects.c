/*
 * snapshot_send_large_objects.c
 *	  CALL quorum.send_large_objects(): all large objects of the donor, as frames O and E.
 *
 * Runs in the backend and under the snapshot of quorum.send_tables().
 *
 * Locks: ACCESS SHARE on the catalogs.
 */
#include "postgres.h"

#include "fmgr.h"
#include "libpq/pqformat.h"
#include "utils/snapmgr.h"

#include "base/catalog/replicated_schemas.h"
#include "log/rows/large_object_changes.h"
#include "replica/resync/snapshot_send_internal.h"

PG_FUNCTION_INFO_V1(quorum_send_large_objects);

typedef struct ObjectSender
{
	FrameStream stream;
	StringInfoData frame;		/* that is being filled */
} ObjectSender;

static void
add_to_frame(void *argument, const char *bytes, int length)
{
	ObjectSender *sender = argument;

	if (sender->frame.len >= BYTES_PER_FRAME)
	{
		send_frame(&sender->stream, &sender->frame);
		send_frame_begin(&sender->frame, SNAPSHOT_FRAME_LARGE_OBJECTS);
	}
	appendBinaryStringInfo(&sender->frame, bytes, length);
}

Datum
quorum_send_large_objects(PG_FUNCTION_ARGS)
{
	NodeIdentity identity;
	ObjectSender sender;
	LargeObjectEncoder encoder;
	uint64		count;

	send_check_request(&identity, "quorum.send_large_objects()");
	if (!database_capture_is_complete())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("large objects are not replicated in this database")));
	send_stream_begin(&sender.stream);
	send_frame_begin(&sender.frame, SNAPSHOT_FRAME_LARGE_OBJECTS);
	large_object_encoder_begin(&encoder, GetActiveSnapshot(), add_to_frame, &sender);
	count = large_object_encode_all(&encoder);
	large_object_encoder_end(&encoder);
	send_frame(&sender.stream, &sender.frame);
	send_frame_begin(&sender.frame, SNAPSHOT_FRAME_TABLE_END);
	pq_sendint64(&sender.frame, count);
	send_frame(&sender.stream, &sender.frame);
	send_stream_end();
	PG_RETURN_VOID();
}
