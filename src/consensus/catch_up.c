/*
 * catch_up.c
 *	  Sends a peer the chosen entries that have left the core's window.  Process: consensus worker.
 *
 * The core asks for more only when the peer reports progress, which takes a round trip.  With one frame
 * for each, a distant peer would get less log than the cluster writes, and never catch up.  So a request
 * is answered with a batch of frames, whose size grows with the distance.
 *
 * Must never keep the worker from its loop for long: a batch is limited in bytes and in entries, and a near
 * peer gets about one frame.
 */
#include "postgres.h"

#include "consensus/transport/transport.h"
#include "consensus/worker_internal.h"
#include "log/entries/chosen_log.h"

#define TRIMMED_FRAME_BYTES 1024

/* A batch may hold as much as one more full frame for so much of a round trip. */
#define MS_PER_FRAME 2

/* So many fit into the peer's window, and into the link's queue beside the ACCEPTs in flight. */
#define MAX_BATCH_FRAMES 12

StaticAssertDecl(MAX_BATCH_FRAMES * PAXOS_MAX_ENTRIES_PER_MESSAGE < WINDOW_SLOTS, "a batch exceeds the window");
StaticAssertDecl((MAX_BATCH_FRAMES + 1) * PAXOS_FRAME_TARGET_BYTES < TRANSPORT_QUEUE_LIMIT_BYTES / 2, "a batch exceeds the queue");

/* The last batch that was sent to a peer. */
typedef struct Batch
{
	uint32		node_id;
	PaxosSlot	requested_slot; /* first_slot of the latest request */
	PaxosSlot	last_frame_slot;	/* the first slot of the batch's last frame */
} Batch;

static Batch batches[PAXOS_MAX_MEMBERS];

/* For a new peer, the oldest place is reused.  A peer that loses its place only gets some frames twice. */
static Batch *
find_batch(uint32 node_id)
{
	static int	next = 0;
	Batch	   *batch = &batches[next];

	for (int i = 0; i < PAXOS_MAX_MEMBERS; i++)
		if (batches[i].node_id == node_id)
			return &batches[i];
	next = (next + 1) % PAXOS_MAX_MEMBERS;
	*batch = (Batch) {.node_id = node_id};
	return batch;
}

/* The peer needs what this node does not hold either: it has to copy the tables. */
static void
answer_trimmed(uint32 to)
{
	uint8	   *frame = worker_frame_buffer(TRIMMED_FRAME_BYTES);
	size_t		length = paxos_encode_trimmed(worker.core, chosen_log_first_held(), frame, worker.frame_capacity);

	if (length > 0)
		(void) transport_send(to, frame, length, true);
}

/* The round trip is that of a leader's heartbeats.  It is 0 if this node has never measured it. */
static uint32
frames_per_batch(uint32 to)
{
	PaxosStatus status;

	paxos_status(worker.core, worker_now_ms(), &status);
	for (uint32 i = 0; i < status.peer_count; i++)
		if (status.peers[i].node_id == to)
			return Min(1 + status.peers[i].round_trip_ms / MS_PER_FRAME, MAX_BATCH_FRAMES);
	return 1;
}

/* Returns the slot after the last one in the frame, and adds the frame's length to *sent_bytes. */
static PaxosSlot
send_frame(uint32 to, PaxosSlot first_slot, PaxosSlot last_slot, size_t *sent_bytes)
{
	PaxosValue *values[PAXOS_MAX_ENTRIES_PER_MESSAGE];
	size_t		count = 0;
	size_t		sent_count;
	size_t		bytes = 0;
	size_t		frame_length = 0;
	uint8	   *frame;

	for (PaxosSlot slot = first_slot; slot <= last_slot && count < lengthof(values) && bytes < PAXOS_FRAME_TARGET_BYTES; slot++)
	{
		LogItem		item;
		char	   *payload;
		PaxosProposalId id;

		chosen_log_read_item(slot, &item);
		payload = chosen_log_read_payload(&item);
		id.origin = item.origin;
		id.incarnation = item.incarnation;
		id.sequence = item.sequence;
		values[count++] = paxos_value_make(&worker.allocator, (PaxosValueKind) item.value_kind, id,
										   (uint8_t *) payload, item.length);
		bytes += item.length;
		pfree(payload);
	}
	frame = worker_frame_buffer(bytes + 4096 + count * 128);
	sent_count = paxos_encode_learn(worker.core, first_slot, values, count, frame, worker.frame_capacity, &frame_length);
	(void) transport_send(to, frame, frame_length, false);
	*sent_bytes += frame_length;
	for (size_t i = 0; i < count; i++)
		paxos_value_release(&worker.allocator, values[i]);
	return first_slot + sent_count;
}

/* Only this process trims the log, so what is held now is held to the end of this function. */
void
catch_up_serve(const PaxosCatchUp *request)
{
	Batch	   *batch = find_batch(request->to);
	bool		has_progressed = request->first_slot > batch->requested_slot;
	PaxosSlot	slot = request->first_slot;
	uint32		frames = frames_per_batch(request->to);
	PaxosSlot	last_slot = Min(request->last_slot, slot + frames * PAXOS_MAX_ENTRIES_PER_MESSAGE - 1);
	size_t		sent_bytes = 0;

	/* The rest of the batch is on its way.  If it was lost, the core repeats this request. */
	batch->requested_slot = slot;
	if (has_progressed && slot <= batch->last_frame_slot)
		return;

	if (slot < chosen_log_first_held())
	{
		answer_trimmed(request->to);
		return;
	}

	/* Frames are no measure: one may be half empty, or hold an entry of many megabytes from release 1.0. */
	while (slot <= last_slot && sent_bytes < frames * PAXOS_FRAME_TARGET_BYTES)
	{
		batch->last_frame_slot = slot;
		slot = send_frame(request->to, slot, last_slot, &sent_bytes);
	}
	elog(DEBUG2, "sent log entries " UINT64_FORMAT " to " UINT64_FORMAT " to node %u", request->first_slot, slot - 1, request->to);
}
