/*
 * links.c
 *	  Passes messages and events between the Paxos core and the transport.
 *
 * Process: consensus worker.  Must never interpret a Paxos message, or decide what to do about a
 * broken or slow link: the core does that.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "utils/memutils.h"

#include "base/util/random_number.h"
#include "consensus/claim_queue.h"
#include "consensus/claims.h"
#include "consensus/reports.h"
#include "consensus/transport/transport.h"
#include "consensus/worker_internal.h"
#include "ipc/status/node_report.h"

/* Larger frames occur only for entries from before their size was limited. */
#define FRAME_KEPT_BYTES (4 * 1024 * 1024)

/* ---- outgoing ---- */

uint8 *
worker_frame_buffer(size_t size)
{
	if (size > worker.frame_capacity)
	{
		if (worker.frame != NULL)
			pfree(worker.frame);
		worker.frame_capacity = Max(size, (size_t) 1024 * 1024);
		worker.frame = MemoryContextAllocHuge(TopMemoryContext, worker.frame_capacity);
	}
	return worker.frame;
}

void
links_send(const PaxosOutMessage *out)
{
	size_t		size = paxos_message_size(out->message);
	uint8	   *frame = worker_frame_buffer(size);

	size = paxos_message_encode(out->message, frame, worker.frame_capacity);
	(void) transport_send(out->to, frame, size, !paxos_message_has_values(out->message));
}

/* In single-primary mode, followers have no commits that would be worth a wait of the leader's readers. */
void
links_allow_early_choice(void)
{
	for (int i = 0; i < worker.config.member_count; i++)
	{
		uint32		node_id = worker.config.members[i].node_id;

		paxos_allow_early_choice(worker.core, node_id, worker.config.writes != WRITES_LEADER &&
								 transport_peer_version(node_id) >= TRANSPORT_EARLY_CHOICE_VERSION);
	}
}

/* Frees the buffer if a huge frame has enlarged it. */
static void
shrink_frame_buffer(void)
{
	if (worker.frame_capacity <= FRAME_KEPT_BYTES)
		return;
	pfree(worker.frame);
	worker.frame = NULL;
	worker.frame_capacity = 0;
}

/* Reports slow links to the core, so that it does not resend messages that are still queued. */
void
links_report_traffic(void)
{
	for (int i = 0; i < worker.config.member_count; i++)
	{
		PaxosEvent	event;

		if (!transport_has_backlog(worker.config.members[i].node_id))
			continue;
		event = worker_event(PAXOS_EVENT_TRAFFIC);
		event.peer_id = worker.config.members[i].node_id;
		worker_step(&event);
	}
	shrink_frame_buffer();
}

/*
 * Returns how long the worker was busy since the last call.  That is all time except what it slept
 * in the transport's wait, where it is ready to receive.
 */
uint64
links_busy_ms(int64 now_us)
{
	static int64 reported_us = 0;	/* busy time is reported up to here */
	static int64 slept_us = 0;
	int64		busy_ms;

	if (reported_us == 0)
	{
		reported_us = now_us;
		slept_us = transport_slept_us();
	}
	reported_us += transport_slept_us() - slept_us;
	slept_us = transport_slept_us();
	busy_ms = Max(0, now_us - reported_us) / 1000;
	reported_us += busy_ms * 1000;
	return (uint64) busy_ms;
}

/* ---- incoming ---- */

bool
links_leader_tells_readers_slot(const PaxosStatus *status)
{
	return status->role == PAXOS_LEADER || transport_peer_version(status->leader_id) >= TRANSPORT_READERS_SLOT_VERSION;
}

static void
on_frame(void *context, uint32 node_id, const uint8 *frame, size_t length)
{
	PaxosEvent	event;
	const char *why = NULL;
	const PaxosMessage *message;

	if (!worker.started)
		return;
	if (report_frame_is_one(frame, length))
	{
		/*
		 * A valid report is normally handled by the reader of the link.  It gets here only from a
		 * link that has just been replaced, and is ignored.
		 */
		if (!report_frame_read(frame, length, NULL, NULL))
			transport_reject(node_id, "the report is malformed");
		return;
	}
	if (claim_frame_is_one(frame, length))
	{
		if (!claims_take_frame(node_id, frame, length))
			transport_reject(node_id, "the list of claims is malformed");
		return;
	}
	message = paxos_message_decode(worker.core, frame, length, &why);
	if (message == NULL)
	{
		transport_reject(node_id, why);
		return;
	}
	event = worker_event(PAXOS_EVENT_MESSAGE);
	event.peer_id = node_id;
	event.message = message;
	worker_step(&event);
}

/*
 * Handles a frame on an outgoing link.  The peer has not authenticated itself there, so only
 * replies are accepted.
 */
static void
on_answer(void *context, uint32 node_id, const uint8 *frame, size_t length)
{
	if (report_frame_is_one(frame, length))
	{
		if (!reports_take_answer(node_id, frame, length))
			transport_reject(node_id, "the report is malformed");
	}
	else if (paxos_is_answer(frame, length))
		on_frame(context, node_id, frame, length);
	else
		transport_reject(node_id, "it is no answer");
}

static void
on_removed(void *context, uint32 node_id)
{
	members_hear_removal(node_id);
}

static void
on_left_behind(void *context, uint32 node_id, const char *generation)
{
	generation_hear_successor(generation);
}

static void
report_link(uint32 node_id, bool up)
{
	PaxosEvent	event = worker_event(PAXOS_EVENT_LINK);

	event.peer_id = node_id;
	event.link_up = up;
	worker_step(&event);
}

static void
on_link(void *context, uint32 node_id, bool up)
{
	memory_note_link(node_id, up);
	if (worker.started)
		report_link(node_id, up);
}

/* Reports the links that are down, since the core assumes at first that all are up. */
void
links_report_down(void)
{
	for (int i = 0; i < worker.config.member_count; i++)
	{
		uint32		node_id = worker.config.members[i].node_id;

		if (node_id != worker.journal_identity.node_id && !memory_link_is_up(node_id))
			report_link(node_id, false);
	}
}

static void
on_refused(void *context, uint32 node_id, int sqlstate, const char *why)
{
	if (sqlstate == TRANSPORT_SQLSTATE_FORGOTTEN)
		memory_refused(node_id, why);
	else
		members_note_outdated(node_id, why);
}

/* ---- startup ---- */

void
links_open(const IdentityFile *identity)
{
	static const TransportCallbacks callbacks = {
		.frame = on_frame, .answer = on_answer, .link = on_link, .refused = on_refused,
		.removed = on_removed, .left_behind = on_left_behind
	};
	TransportIdentity self = {
		.cluster_id = identity->cluster_id,
		.node_id = identity->node_id,
		.incarnation = worker.incarnation,
		.journal_incarnation = worker.journal_identity.journal_incarnation,
		.recovered_position = journal_recovered_position(worker.journal)
	};

	strlcpy(self.node_name, identity->node_name, NAMEDATALEN);
	generation_to_text(&worker.config.generation, self.generation);
	self.start_nonce = random_number();
	transport_init(&self, &callbacks);
	members_connect_peers();
}
