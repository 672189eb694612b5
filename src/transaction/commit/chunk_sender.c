/*
 * chunk_sender.c
 *	  Sends the chunks of a large transaction.  See chunk_sender.h and log/entries/chunk.h.  Runs in a
 *	  client backend, before its pre-commit wait, and for early chunks between statements.
 *
 * A few chunks are in flight at a time (ipc/flow/bulk_flow.h), each in one entry of a small ring.  An
 * entry is free again once its chunk is chosen.  The chunk's log index is then known, and the next
 * chunk sent from that entry refers to it.
 *
 * Must never resend a chunk whose outcome is unknown, or the log could contain it twice.  Must never
 * return to the client with a chunk in flight: an idle session would keep its place from others.
 *
 * Locks: only the transaction's own are held while waiting.  Interrupts are not held off, so the
 * lock watcher can abort the transaction.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "storage/latch.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "base/catalog/instance.h"
#include "base/node/config.h"
#include "base/node/shmem.h"
#include "base/util/client_connection.h"
#include "base/util/file_bytes.h"
#include "base/util/random_number.h"
#include "base/util/require.h"
#include "base/util/wait.h"
#include "base/util/wait_events.h"
#include "ipc/flow/bulk_flow.h"
#include "ipc/proposals/abort_marks.h"
#include "ipc/proposals/proposal_queue.h"
#include "log/entries/chunk_groups.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/rows/change_store.h"
#include "transaction/commit/chunk_sender.h"
#include "transaction/commit/conflict_report.h"
#include "transaction/commit/write_set.h"
#include "transaction/sessions/may_write.h"

#define CLIENT_CHECK_INTERVAL_MS 1000
#define NO_SLOT (-1)

/* What fits into the chunks that can be in flight.  Less would cost extra round trips. */
#define ROUND_BYTES (CHUNKS_IN_FLIGHT * (LOG_ENTRY_MAX_BYTES - CHUNK_HEAD_BYTES - DATABASE_TAG_BYTES))

#define LONG_WORK_MS 250
#define KEEPALIVE_MS 1000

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
	uint32		chunk_count;
	int			in_flight;
	uint64		incarnation;	/* of the consensus worker that took them; 0 if unknown */
	RingEntry ring[CHUNKS_IN_FLIGHT];
	int			request_slot;	/* NO_SLOT: no request is under way */
	StringInfoData payload;
	Deadline	next_client_check;
	Deadline	next_keepalive;

	/* early chunks */
	bool		is_early;		/* COMMIT has not begun; see bulk_flow_begin_early() */
	bool		has_failed;		/* where COMMIT would raise an error */
	uint64		early_bytes;	/* of the stream, sent */
	uint64		early_end;		/* ... and to be sent for now */
	uint64		first_index;	/* of chunk 0 */
	uint64		first_place;	/* bulk_flow_log_place() before that */
} Sender;

static Sender sender;

/* This transaction has begun its COMMIT, or has canceled its early chunks. */
static bool is_past_early = false;

static void
begin_group(void)
{
	/* What an earlier group still held would be lost to all sessions of this node. */
	Assert(sender.group == 0 && sender.in_flight == 0 && !sender.is_early);
	memset(&sender, 0, sizeof(sender));
	for (int i = 0; i < CHUNKS_IN_FLIGHT; i++)
		sender.ring[i].slot = NO_SLOT;
	sender.request_slot = NO_SLOT;
	sender.group = random_number();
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
	bool		is_refused;
	bool		is_lost;

	proposal_poll(slot, &outcome);
	is_refused = outcome.state == PROPOSAL_REFUSED || (outcome.state != PROPOSAL_CHOSEN && shmem_node_is_out()) ||
		(outcome.state != PROPOSAL_CHOSEN && quorum_commit_timeout_ms > 0 &&
		 took_us > (int64) quorum_commit_timeout_ms * 1000);
	is_lost = outcome.lost || (outcome.incarnation != 0 && sender.incarnation != 0 &&
							   outcome.incarnation != sender.incarnation);

	/* The statement that happens to send early chunks must not fail for them.  COMMIT starts over. */
	if (sender.is_early && (outcome.state == PROPOSAL_REJECTED || is_refused || is_lost))
	{
		sender.has_failed = true;
		return 0;
	}
	if (outcome.state == PROPOSAL_REJECTED)
		report_rejected(&outcome);
	if (is_refused)
		gate_report_no_writes();
	if (is_lost)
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

	/* This chunk was sent only after the last one of its ring entry was chosen. */
	Require(log_index > place->log_index);
	place->log_index = log_index;
	if (place->number == 0)
		sender.first_index = log_index;
	proposal_release(place->slot);
	bulk_flow_note_chosen(log_index);
	free_place(place, place->is_full ? took_us : 0);
}

static void
poll_chunks(void)
{
	for (int i = 0; i < CHUNKS_IN_FLIGHT; i++)
		if (sender.ring[i].slot != NO_SLOT)
			poll_chunk(&sender.ring[i]);
}

/* ---- sending ---- */

static Size
read_early(char *buffer, Size size)
{
	Size		length = change_store_read(buffer, (Size) Min(size, sender.early_end - sender.early_bytes));

	sender.early_bytes += length;
	return length;
}

/* Builds the next chunk.  Returns false at the end of the stream. */
static bool
fill(RingEntry *place, Size size)
{
	uint32		tag = own_database_tag();
	ChunkHead	head = {CHUNK_DATA, sender.group, sender.chunk_count, place->log_index, tag != 0, sender.is_early};
	Size		offset = chunk_stream_offset(head.is_tagged);
	Size		length;

	size -= offset - CHUNK_HEAD_BYTES;
	resetStringInfo(&sender.payload);
	enlargeStringInfo(&sender.payload, (int) (offset + size));
	chunk_encode_head(sender.payload.data, &head);
	if (head.is_tagged)
		put_uint32((uint8 *) sender.payload.data + CHUNK_HEAD_BYTES, tag);
	length = (sender.is_early ? read_early : write_set_read) (sender.payload.data + offset, size);
	sender.payload.len = (int) (offset + length);
	place->is_full = length == size;
	return length > 0;
}

static int
submit(const char *payload, Size length)
{
	uint64		sequence;
	int			slot = proposal_submit(PROPOSAL_PIECE, payload, length, &sequence);

	if (slot == NO_SLOT && sender.is_early)
		sender.has_failed = true;
	else if (slot == NO_SLOT && abort_mark_get_own(NULL))
		conflict_report_in_the_way();
	else if (slot == NO_SLOT)
		gate_report_no_writes();
	return slot;
}

static void
send_chunk(RingEntry *place)
{
	place->sent_at = monotonic_us();
	place->slot = submit(sender.payload.data, sender.payload.len);
	place->number = sender.chunk_count++;
}

/* Returns false if no chunk may be sent now, or if none is left; the latter sets *at_end. */
static bool
send_next(bool *at_end)
{
	RingEntry *place = &sender.ring[sender.chunk_count % CHUNKS_IN_FLIGHT];
	Size		size;

	*at_end = sender.is_early && sender.early_bytes == sender.early_end;
	if (*at_end || sender.has_failed || place->slot != NO_SLOT)
		return false;
	size = bulk_flow_take(sender.in_flight);
	if (size == 0)
		return false;

	/* Count the place at once, so that cancel_group() gives it back after an error in fill(). */
	Assert(sender.in_flight < CHUNKS_IN_FLIGHT);
	sender.in_flight++;
	*at_end = !fill(place, size);
	if (*at_end)
		free_place(place, 0);
	else
		send_chunk(place);
	return !*at_end;
}

/* Without this check, a COPY could commit minutes after its client disconnected. */
void
chunks_check_client(void)
{
	if (!interval_is_due(&sender.next_client_check, CLIENT_CHECK_INTERVAL_MS))
		return;
	if (!client_is_connected())
		ereport(FATAL,
				(errcode(ERRCODE_CONNECTION_FAILURE),
				 errmsg("client disconnected before its transaction was proposed")));
}

static void
name_chunks(WriteSetHeader *last)
{
	memset(last, 0, sizeof(WriteSetHeader));
	last->piece_group = sender.group;
	last->piece_count = sender.chunk_count;
	for (uint32 i = 0; i < CHUNKS_IN_FLIGHT && i < sender.chunk_count; i++)
	{
		const RingEntry *place = &sender.ring[(sender.chunk_count - 1 - i) % CHUNKS_IN_FLIGHT];

		/* While a chunk is in flight, its ring entry has the index of an older one, unless it is the first. */
		Require(place->number == sender.chunk_count - 1 - i);
		Require(place->slot == NO_SLOT ? place->log_index != 0 : sender.chunk_count == 1);
		last->newest_pieces[i] = place->log_index;
	}
}

/* Returns when all chunks are chosen, or an early one has failed.  See chunks_send() for the argument. */
static void
send_chunks(bool request_follows)
{
	bool		at_end = false;

	Assert(InterruptHoldoffCount == 0);
	initStringInfo(&sender.payload);
	for (;;)
	{
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
		chunks_check_client();
		poll_chunks();
		while (!at_end && send_next(&at_end))
			;
		if (sender.has_failed || (at_end && (sender.in_flight == 0 || (request_follows && sender.chunk_count == 1))))
			break;
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH,
						 CLIENT_CHECK_INTERVAL_MS, quorum_wait(WAIT_QUORUM));
	}
	bulk_flow_stop_waiting();
	pfree(sender.payload.data);
}

/* Nobody waits for it, and it may be lost. */
static void
send_note(ChunkKind kind, uint64 index)
{
	char		bytes[CHUNK_HEAD_BYTES];

	chunk_encode_head(bytes, &(ChunkHead) {.kind = kind, .group = sender.group, .earlier_index = index});
	proposal_submit_note(bytes, sizeof(bytes));
}

static void
end_early(void)
{
	if (sender.is_early)
		bulk_flow_end_early();
	sender.is_early = false;
	is_past_early = true;
}

/* Safe during an abort. */
static void
cancel_group(void)
{
	end_early();
	if (sender.group == 0)
		return;
	bulk_flow_stop_waiting();
	for (int i = 0; i < CHUNKS_IN_FLIGHT; i++)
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
	if (sender.chunk_count > 0)
		send_note(CHUNK_CANCELED, 0);
	sender.group = 0;
}

/* ---- before COMMIT ---- */

/*
 * The log ends a group at a restart of its node, or if too much follows its newest chunk, and is
 * not compacted past its first one.  So count from the first, and leave a margin.
 */
static bool
group_is_too_old(void)
{
	uint64		limit = Min(CHUNK_GROUPS_DISTANCE, (uint64) quorum_log_retention_size_mb * 1024 * 1024) / 2;
	NodeIdentity identity;

	shmem_get_identity(&identity);
	return identity.incarnation != sender.incarnation ||
		bulk_flow_log_place() > sender.first_place + sender.early_bytes + limit;
}

pg_attribute_hot void
chunks_cancel_if_too_old(void)
{
	if (sender.is_early && group_is_too_old())
		cancel_group();
}

bool
chunks_are_due(uint64 settled_bytes)
{
	return !is_past_early && settled_bytes > (sender.is_early ? sender.early_bytes : 0) + ROUND_BYTES;
}

static bool
begin_early(void)
{
	begin_group();
	sender.is_early = bulk_flow_begin_early();
	if (!sender.is_early)
		sender.group = 0;
	sender.first_place = bulk_flow_log_place();
	change_store_read_begin(NULL);
	return sender.is_early;
}

void
chunks_send_early(uint64 settled_bytes)
{
	Assert(chunks_are_due(settled_bytes));
	if (!sender.is_early && !begin_early())
		return;

	/* At least a byte is left, so the reader never passes a run that may still grow. */
	sender.early_end = (settled_bytes - 1) / ROUND_BYTES * ROUND_BYTES;
	PG_TRY();
	{
		send_chunks(false);
	}
	PG_CATCH();
	{
		cancel_group();			/* a savepoint may let the transaction go on */
		PG_RE_THROW();
	}
	PG_END_TRY();
	if (sender.has_failed)
		cancel_group();
	Assert(sender.in_flight == 0);	/* the session may be idle for long */
}

/* ---- COMMIT ---- */

void
chunks_send(WriteSetHeader *last, bool request_follows)
{
	bool		may_continue = sender.is_early && !group_is_too_old();

	end_early();

	/* The early chunks count only if the final order of the changes begins with theirs. */
	if (write_set_read_begin(may_continue))
		send_note(CHUNK_COMMITTING, sender.first_index);
	else
	{
		cancel_group();
		begin_group();
	}
	send_chunks(request_follows);
	name_chunks(last);
	sender.next_keepalive = deadline_in_ms(KEEPALIVE_MS);
}

void
chunks_await(WriteSetHeader *last)
{
	for (poll_chunks(); sender.in_flight > 0; poll_chunks())
	{
		wait_a_moment(CLIENT_CHECK_INTERVAL_MS, WAIT_QUORUM);
		chunks_check_client();
	}
	name_chunks(last);
}

bool
chunks_began_early(void)
{
	return sender.early_bytes > 0;
}

/* This includes waits and idle time, which only make it wait for the replicas when it need not. */
bool
chunks_are_long_work(void)
{
	return TimestampDifferenceExceeds(GetCurrentTransactionStartTimestamp(), GetCurrentTimestamp(), LONG_WORK_MS);
}

void
chunks_keep_alive(void)
{
	if (interval_is_due(&sender.next_keepalive, KEEPALIVE_MS))
		send_note(CHUNK_COMMITTING, 0);
}

void
chunks_send_request(const char *payload, Size length)
{
	int64		sent_at = monotonic_us();

	Assert(sender.group != 0 && sender.request_slot == NO_SLOT);
	sender.request_slot = submit(payload, length);
	while (chosen_index_of(sender.request_slot, monotonic_us() - sent_at) == 0)
	{
		wait_a_moment(CLIENT_CHECK_INTERVAL_MS, WAIT_QUORUM);
		chunks_check_client();
	}
	proposal_release(sender.request_slot);
	sender.request_slot = NO_SLOT;
}

/* ---- end of the transaction ---- */

pg_attribute_hot void
chunks_committed(void)
{
	Assert(!sender.is_early && sender.in_flight == 0);
	sender.group = 0;
	is_past_early = false;
}

void
chunks_abandon(void)
{
	cancel_group();
	is_past_early = false;
}
