/*
 * snapshot_large_objects.c
 *	  Replaces this node's large objects with the donor's.
 *
 * Process: apply worker, within the one transaction of the copy, after the roles are installed.
 *
 * Locks: those of large_object_apply.c.
 */
#include "postgres.h"

#include "replica/resync/snapshot_internal.h"
#include "tables/rows/large_object_apply.h"

/* Returns the number of objects that begin in the frame. */
static uint64
apply_frame(WriteSetReader *reader)
{
	uint64		count = 0;

	while (reader->data.cursor < reader->data.len)
	{
		if (writeset_read_u8(reader) != WRITESET_LARGE_OBJECT)
			snapshot_malformed("A frame of large objects contains another operation.");
		count += large_object_apply(reader, writeset_read_u64(reader));
	}
	return count;
}

void
snapshot_copy_large_objects(SnapshotReceiver *receiver)
{
	SnapshotFrameKind kind;
	uint64		count = 0;

	snapshot_note_table("pg_catalog", "pg_largeobject");
	large_object_unlink_all();
	snapshot_ask(receiver, "CALL quorum.send_large_objects()");
	while ((kind = snapshot_read_answer(receiver)) == SNAPSHOT_FRAME_LARGE_OBJECTS)
	{
		count += apply_frame(&receiver->reader);
		snapshot_note_rows(receiver, 0);
	}
	if (kind != SNAPSHOT_FRAME_TABLE_END || writeset_read_u64(&receiver->reader) != count)
		snapshot_malformed("Large objects are missing.");
	snapshot_check_frame_end(receiver);
	snapshot_check_answer_end(receiver);
	snapshot_note_table("", "");
}
