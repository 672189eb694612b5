/*
 * message_positions.c
 *	  Chooses the position at which each message of a cluster slot is sent.
 *
 * A consumer may confirm the start of any message that it has received, or the start plus the length.
 * Neither may name an entry that the consumer does not have whole, or an index that has no marker.  So
 * an entry's messages lie in the range after the previous marker (log/markers/positions.h), and a
 * message that would reach beyond that range starts lower.
 *
 * An entry whose range is narrow is sent exactly as release 1.2 sends it, since a consumer may get it
 * from a node of either release.
 *
 * Process: walsenders.
 */
#include "postgres.h"

#include "commands/defrem.h"
#include "common/hashfn.h"
#include "port/pg_bswap.h"
#include "replication/slot.h"
#include "utils/builtins.h"

#include "base/node/shmem.h"
#include "base/util/file_bytes.h"
#include "cdc/decoding/consumer_connection.h"
#include "cdc/decoding/message_positions.h"
#include "log/markers/positions.h"

/* A data message is the letter 'w', its start, the end of the WAL, the time, and the plugin's bytes. */
#define START_FIELD 1

/* See next_change_offset().  The first members have a lane each, and all others share lane 0. */
#define LANES 6
#define SHARED_LANES (QUORUM_MAX_MEMBERS - (LANES - 1))

static struct
{
	LogicalOutputPluginWriterPrepareWrite server_prepare_write;
	LogicalOutputPluginWriterWrite server_write;
	bool		is_one_message; /* the plugin sends each transaction as a single message */
	int			place;			/* of this node among the members, from 1 */
	XLogRecPtr	node_offset;	/* is added to a local LSN to give a neutral one */

	uint64		last_index;		/* of the last marker */
	uint64		run_start;		/* every index from here to last_index has a marker */

	/* Of the open entry. */
	XLogRecPtr	range;			/* the position of last_index */
	uint64		change_count;
	uint64		message_count;	/* that the plugin has begun */
	bool		has_wrapped;	/* the offsets of changes have begun again */
	bool		is_deferred;	/* ctx->out has a message that is not sent yet */
	XLogRecPtr	neutral_lsn;	/* of the last change */
}			sent;

/*
 * A neutral LSN lies below all positions, so confirming it has no effect, and as a start it means the
 * slot's confirmed position.  Debezium requires it to be above the restart_lsn of any node.  Those of
 * two nodes do not meet, for the reason given at next_change_offset().
 */
static XLogRecPtr
own_node_offset(void)
{
	return FIRST_POSITION / 2 + hash_bytes_uint32_extended(shmem_node_id(), 0) % (FIRST_POSITION / 4);
}

/*
 * Debezium stores the position of its last change, and on resuming skips the stream up to the first
 * equal one, and past all equal ones that follow.  So neighbors must differ: when the range is used up,
 * the offsets begin again, which can only cause a repetition.  And two nodes must have no offset in
 * common, because they decode a few kinds of entries differently (log/markers/README).
 */
static uint32
next_change_offset(void)
{
	bool		has_own_lane = sent.place < LANES;
	uint32		stride = has_own_lane ? LANES : LANES * SHARED_LANES;
	uint32		first = has_own_lane ? sent.place : LANES * (sent.place - LANES);
	uint32		capacity = (COMMIT_OFFSET - FIRST_CHANGE_OFFSET) / stride;

	sent.has_wrapped = sent.change_count >= capacity;
	return FIRST_CHANGE_OFFSET + first + stride * (sent.change_count++ % capacity);
}

/* The start of a message that does not fit into its range. */
static XLogRecPtr
lower_start(XLogRecPtr start, Size length)
{
	uint64		steps = length / WIDE_STEP + 1;

	/*
	 * If a plugin sends no BEGIN and COMMIT, all its messages may be this long, and the consumer must
	 * still advance.  So an entry's first message moves down only as far as it has to, provided that
	 * all indexes in between have markers.  Later messages could meet at one position that way.
	 */
	if (sent.message_count == 1 && index_of_position(start) == sent.last_index &&
		sent.run_start + steps < sent.last_index &&
		position_is_wide(position_of_index(sent.last_index - steps)))
		return start - steps * WIDE_STEP;
	return sent.neutral_lsn;
}

/* The server has put the message's position into the buffer already, before its length was known. */
static void
send_message(LogicalDecodingContext *ctx, XLogRecPtr position)
{
	XLogRecPtr	start = position;
	uint64		fields[2];

	if (position_is_wide(position) && position_offset(position) + ctx->out->len >= RECEIVED_OFFSET)
		start = lower_start(position, ctx->out->len);
	fields[0] = pg_hton64(start);
	fields[1] = pg_hton64(position);
	memcpy(ctx->out->data + START_FIELD, fields, sizeof(fields));
	consumer_note_message(start, position);
	sent.is_deferred = false;
	sent.server_write(ctx, start, ctx->write_xid, true);
}

static XLogRecPtr
prepared_position(const LogicalDecodingContext *ctx)
{
	return get_uint64((const uint8 *) ctx->out->data + START_FIELD);
}

static void
prepare_write(LogicalDecodingContext *ctx, XLogRecPtr lsn, TransactionId xid, bool last_write)
{
	if (sent.is_deferred)
		send_message(ctx, prepared_position(ctx));

	/* pgoutput does not write BEGIN until the callback for a change. */
	if (sent.message_count++ == 0 && !ctx->end_xact)
		lsn = sent.range + (position_is_wide(sent.range) ? BEGIN_OFFSET : NARROW_BEGIN_OFFSET);
	sent.server_prepare_write(ctx, lsn, xid, last_write);
}

/*
 * Once the offsets have begun again, a consumer that gets no COMMIT could not confirm the entry.  So
 * each message then stays in the buffer until the next one, and the last gets the entry's position.
 */
static void
write_message(LogicalDecodingContext *ctx, XLogRecPtr lsn, TransactionId xid, bool last_write)
{
	if (sent.has_wrapped && !sent.is_one_message)
		sent.is_deferred = true;
	else
		send_message(ctx, prepared_position(ctx));
}

/* That is wal2json's default. */
static bool
sends_one_message(const LogicalDecodingContext *ctx)
{
	ListCell   *cell;

	foreach(cell, ctx->output_plugin_options)
	{
		DefElem    *option = lfirst_node(DefElem, cell);
		const char *value = option->arg != NULL ? defGetString(option) : "on";
		bool		is_on;

		if ((strcmp(option->defname, "format-version") == 0 && strcmp(value, "1") != 0) ||
			(strcmp(option->defname, "write-in-chunks") == 0 && (!parse_bool(value, &is_on) || is_on)))
			return false;
	}
	return strcmp(NameStr(ctx->slot->data.plugin), "wal2json") == 0;
}

void
message_positions_start(LogicalDecodingContext *ctx)
{
	memset(&sent, 0, sizeof(sent));
	sent.is_one_message = sends_one_message(ctx);
	sent.node_offset = own_node_offset();
	LWLockAcquire(QuorumShmem->lock, LW_SHARED);
	sent.place = QuorumShmem->status.own_place;
	LWLockRelease(QuorumShmem->lock);
	sent.server_prepare_write = ctx->prepare_write;
	sent.server_write = ctx->write;
	ctx->prepare_write = prepare_write;
	ctx->write = write_message;
}

void
message_positions_end_entry(LogicalDecodingContext *ctx, uint64 index)
{
	if (sent.is_deferred)
		send_message(ctx, position_of_index(index));
	if (index != sent.last_index + 1)
		sent.run_start = index;
	sent.last_index = index;
}

void
message_positions_begin_entry(ReorderBufferTXN *shown)
{
	bool		is_wide;

	sent.range = position_of_index(sent.last_index);
	sent.change_count = sent.message_count = 0;
	sent.neutral_lsn = InvalidXLogRecPtr;
	is_wide = position_is_wide(sent.range);

	/*
	 * BEGIN announces where the transaction commits and ends, but the entry's index comes with its last
	 * record.  Any value in the range sorts correctly.  One that stands for the whole entry may be
	 * announced only in a message that holds the whole entry.
	 */
	shown->final_lsn = sent.range + (is_wide ? COMMIT_OFFSET : NARROW_BEGIN_OFFSET);
	shown->end_lsn = is_wide && sent.is_one_message ? sent.range + RECEIVED_OFFSET : shown->final_lsn;
}

void
message_positions_next_change(LogicalDecodingContext *ctx)
{
	/* Apply puts many inserted rows into one WAL record, but a consumer may stop after any of them. */
	sent.neutral_lsn = Max(sent.node_offset + ctx->write_location, sent.neutral_lsn + 1);
	ctx->write_location = position_is_wide(sent.range) ? sent.range + next_change_offset() :
		sent.neutral_lsn;
}
