/*
 * pieces.c
 *	  Sends the chunks of a large transaction.  See pieces.h and log/entries/piece.h.  Runs in a
 *	  client backend, before its pre-commit wait.
 *
 * A few chunks are in flight at a time (ipc/bulk_flow.h), each in one entry of a small ring.  An
 * entry is free again once its chunk is chosen.  The chunk's log index is then known, and the next
 * chunk sent from that entry refers to it.
 *
 * Must never resend a chunk whose outcome is unknown, or the log could contain it twice.
 *
 * Locks: only the transaction's own are held while waiting.  Interrupts are not held off, so the
 * lock watcher can abort the transaction.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/latch.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "base/catalog/instance.h"
#include "base/node/config.h"
#include "base/util/client_connection.h"
#include "base/util/file_bytes.h"
#include "base/util/wait.h"
#include "base/util/wait_events.h"
#include "ipc/bulk_flow.h"
#include "ipc/doomed.h"
#include "ipc/proposal_queue.h"
#include "transaction/capture/capture.h"
#include "transaction/commit/conflict_report.h"
#include "transaction/commit/piece_pace.h"
#include "transaction/commit/pieces.h"
#include "transaction/commit/write_set.h"
#include "transaction/sessions/may_write.h"

#define CLIENT_CHECK_INTERVAL_MS 1000
#define NO_SLOT (-1)

typedef struct RingEntry
{
	int			slot;			/* NO_SLOT: free */
	uint32		number;			/* of the chunk */
	int64		sent_at;		/* monotonic_us() */
	bool		is_full;		/* only full chunks measure the speed of the links */
	uint64		log_index;		/* of this entry's last chosen chunk, or 0 */
} RingEntry;

typedef struct Sender
{
	uint64		group;			/* 0: nothing was sent */
	uint32		piece_count;
	int			in_flight;
	uint64		incarnation;	/* of the consensus worker that took them; 0 if unknown */
	RingEntry ring[PIECES_SIDE_BY_SIDE];
	int			request_slot;	/* NO_SLOT: no request is under way */
	StringInfoData payload;
	Deadline	next_client_check;
} Sender;

static Sender sender;

static void
begin_group(void)
{
	memset(&sender, 0, sizeof(sender));
	for (int i = 0; i < PIECES_SIDE_BY_SIDE; i++)
		sender.ring[i].slot = NO_SLOT;
	sender.request_slot = NO_SLOT;
	while (sender.group == 0)
		if (!pg_strong_random(&sender.group, sizeof(sender.group)))
			ereport(ERROR,
					(errcode(ERRCODE_INTERNAL_ERROR),
					 errmsg("could not generate a random number for the transaction")));
	initStringInfo(&sender.payload);
	sender.next_client_check = deadline_in_ms(CLIENT_CHECK_INTERVAL_MS);
}

/* ---- outcomes of the chunks in flight ---- */

static void
free_place(RingEntry *place, int64 took_us)
{
	Assert(sender.in_flight > 0);
	place->slot = NO_SLOT;
	sender.in_flight--;
	bulk_flow_give_back(took_us);
}

pg_noreturn static void
report_rejected(const ProposalOutcome *outcome)
{
	if (outcome->verdict.reason != CERTIFIER_NO_PIECES)
		conflict_report(outcome->log_index, &outcome->verdict);
	ereport(ERROR,
			(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
			 errmsg("too many large transactions are being committed in the cluster"),
			 errhint("Retry with backoff.")));
}

pg_noreturn static void
report_restarted(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("could not commit: this node's consensus worker was restarted while the "
					"transaction's changes were sent"),
			 errhint("Retry the transaction.")));
}

/* Returns 0 until the entry is chosen.  After an error, the abort abandons what is in flight. */
static uint64
chosen_index_of(int slot, int64 took_us)
{
	ProposalOutcome outcome;

	proposal_poll(slot, &outcome);
	if (outcome.state == PROPOSAL_REJECTED)
		report_rejected(&outcome);
	if (outcome.state == PROPOSAL_REFUSED ||
		(outcome.state != PROPOSAL_CHOSEN && quorum_commit_timeout_ms > 0 &&
		 took_us > (int64) quorum_commit_timeout_ms * 1000))
		gate_report_no_writes();
	if (outcome.lost || (outcome.incarnation != 0 && sender.incarnation != 0 &&
						 outcome.incarnation != sender.incarnation))
		report_restarted();
	if (outcome.state != PROPOSAL_CHOSEN)
		return 0;
	sender.incarnation = outcome.incarnation;
	return outcome.log_index;
}

static void
poll_chunk(RingEntry *place)
{
	int64		took_us = monotonic_us() - place->sent_at;
	uint64		log_index = chosen_index_of(place->slot, took_us);

	if (log_index == 0)
		return;
	place->log_index = log_index;
	piece_pace_note_chosen(place->number, log_index);
	proposal_release(place->slot);
	free_place(place, place->is_full ? took_us : 0);
}

static void
poll_chunks(void)
{
	for (int i = 0; i < PIECES_SIDE_BY_SIDE; i++)
		if (sender.ring[i].slot != NO_SLOT)
			poll_chunk(&sender.ring[i]);
}

/* ---- sending ---- */

/* Builds the next chunk.  Returns false at the end of the stream. */
static bool
fill(RingEntry *place, Size size)
{
	uint32		tag = own_database_tag();
	PieceHead	head = {PIECE_DATA, sender.group, sender.piece_count, place->log_index, tag != 0};
	Size		offset = piece_stream_offset(head.is_tagged);
	Size		length;

	size -= offset - PIECE_HEAD_BYTES;
	resetStringInfo(&sender.payload);
	enlargeStringInfo(&sender.payload, (int) (offset + size));
	piece_encode_head(sender.payload.data, &head);
	if (head.is_tagged)
		put_uint32((uint8 *) sender.payload.data + PIECE_HEAD_BYTES, tag);
	length = write_set_read(sender.payload.data + offset, size);
	sender.payload.len = (int) (offset + length);
	place->is_full = length == size;
	return length > 0;
}

static int
submit(const char *payload, Size length)
{
	uint64		sequence;
	int			slot = proposal_submit(PROPOSAL_PIECE, payload, length, &sequence);

	if (slot == NO_SLOT && proposal_own_doom(NULL))
		conflict_report_in_the_way();
	if (slot == NO_SLOT)
		gate_report_no_writes();
	return slot;
}

static void
send_piece(RingEntry *place)
{
	place->sent_at = monotonic_us();
	place->slot = submit(sender.payload.data, sender.payload.len);
	place->number = sender.piece_count++;
}

/* Returns false if no chunk may be sent now, or if none is left; the latter sets *at_end. */
static bool
send_next(bool *at_end)
{
	RingEntry *place = &sender.ring[sender.piece_count % PIECES_SIDE_BY_SIDE];
	Size		size;

	if (place->slot != NO_SLOT || !piece_pace_allows(sender.piece_count))
		return false;
	size = bulk_flow_take(sender.in_flight);
	if (size == 0)
		return false;
	sender.in_flight++;
	*at_end = !fill(place, size);
	if (*at_end)
		free_place(place, 0);
	else
		send_piece(place);
	return !*at_end;
}

/* Without this check, a COPY could commit minutes after its client disconnected. */
void
pieces_check_client(void)
{
	if (!interval_is_due(&sender.next_client_check, CLIENT_CHECK_INTERVAL_MS))
		return;
	if (!client_is_connected())
		ereport(FATAL,
				(errcode(ERRCODE_CONNECTION_FAILURE),
				 errmsg("client disconnected before its transaction was proposed")));
}

static void
name_pieces(WriteSetHeader *last)
{
	memset(last, 0, sizeof(WriteSetHeader));
	last->piece_group = sender.group;
	last->piece_count = sender.piece_count;
	for (uint32 i = 0; i < PIECES_SIDE_BY_SIDE && i < sender.piece_count; i++)
		last->newest_pieces[i] = sender.ring[(sender.piece_count - 1 - i) % PIECES_SIDE_BY_SIDE].log_index;
}

void
pieces_send(WriteSetHeader *last)
{
	bool		at_end = false;

	write_set_read_begin();
	begin_group();
	piece_pace_begin();
	for (;;)
	{
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
		pieces_check_client();
		poll_chunks();
		while (!at_end && send_next(&at_end))
			;
		if (at_end && sender.in_flight == 0)
			break;
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH,
						 CLIENT_CHECK_INTERVAL_MS, quorum_wait(WAIT_QUORUM));
	}
	bulk_flow_stop_waiting();
	pfree(sender.payload.data);
	name_pieces(last);
}

void
pieces_send_request(const char *payload, Size length)
{
	int64		sent_at = monotonic_us();

	sender.request_slot = submit(payload, length);
	while (chosen_index_of(sender.request_slot, monotonic_us() - sent_at) == 0)
	{
		wait_a_moment(CLIENT_CHECK_INTERVAL_MS, WAIT_QUORUM);
		pieces_check_client();
	}
	proposal_release(sender.request_slot);
	sender.request_slot = NO_SLOT;
}

/* ---- end of the transaction ---- */

pg_attribute_hot void
pieces_committed(void)
{
	sender.group = 0;
}

static void
send_cancellation(void)
{
	PieceHead	head = {.kind = PIECE_GIVEN_UP, .group = sender.group};
	char		bytes[PIECE_HEAD_BYTES];

	piece_encode_head(bytes, &head);
	proposal_submit_note(bytes, sizeof(bytes));
}

void
pieces_give_up(void)
{
	if (sender.group == 0)
		return;
	bulk_flow_stop_waiting();
	for (int i = 0; i < PIECES_SIDE_BY_SIDE; i++)
	{
		RingEntry *place = &sender.ring[i];

		if (place->slot == NO_SLOT)
			continue;
		if (!proposal_withdraw(place->slot))
			proposal_abandon(place->slot);
		free_place(place, 0);
	}
	if (sender.request_slot != NO_SLOT && !proposal_withdraw(sender.request_slot))
		proposal_abandon(sender.request_slot);
	while (sender.in_flight > 0)	/* an error came between reserving and sending */
	{
		sender.in_flight--;
		bulk_flow_give_back(0);
	}
	if (sender.piece_count > 0)
		send_cancellation();
	sender.group = 0;
}
