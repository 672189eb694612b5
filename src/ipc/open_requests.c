/*
 * open_requests.c
 *	  Tracks the requests for confirmation that are not decided yet; see open_requests.h.
 *
 * Processes: the consensus worker writes the requests, and the apply worker reads them.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "port/atomics.h"
#include "storage/latch.h"

#include "base/node/shmem.h"
#include "base/util/lock_blockers.h"
#include "ipc/open_requests.h"
#include "log/entries/confirmation.h"
#include "log/entries/writeset.h"

typedef struct OpenRequest
{
	pg_atomic_uint64 group;		/* 0: none */

	/* only the consensus worker reads these */
	uint32		origin;
	uint64		incarnation;
} OpenRequest;

typedef struct OpenRequests
{
	/* It is never cleared: a process that has moved on is merely woken for nothing. */
	Latch	   *volatile writer_latch;
	pg_atomic_uint64 last_commit_index;
	pg_atomic_uint32 confirming_pid;	/* the streaming worker of the latest request, or 0 */
	pg_atomic_uint32 blocker_pid;	/* the process that it waits for, or 0 */
	OpenRequest requests[QUORUM_MAX_MEMBERS];

	/* Each node's latest confirmation: the group, which is random, xor the node's ID. */
	pg_atomic_uint64 confirmations[QUORUM_MAX_MEMBERS];
} OpenRequests;

static OpenRequests *shared = NULL;
static bool has_noted_answer = false;

static void
initialize_shared(void)
{
	pg_atomic_init_u64(&shared->last_commit_index, 0);
	pg_atomic_init_u32(&shared->confirming_pid, 0);
	pg_atomic_init_u32(&shared->blocker_pid, 0);
	for (int i = 0; i < QUORUM_MAX_MEMBERS; i++)
	{
		pg_atomic_init_u64(&shared->requests[i].group, 0);
		pg_atomic_init_u64(&shared->confirmations[i], 0);
	}
}

const SharedArea open_requests_area = {
	.name = "pg_quorum open requests",
	.pointer = &shared,
	.size = sizeof(OpenRequests),
	.initialize = initialize_shared
};

/* Two nodes may share a slot.  That rarely matters, since they take turns to change the schema. */
static OpenRequest *
slot_of(uint32 origin)
{
	return &shared->requests[origin % QUORUM_MAX_MEMBERS];
}

/* The transaction's final entry, its cancellation, or any entry after a restart of its node. */
static bool
closes(OpenRequest *request, const LogItem *item, const char *payload)
{
	uint64		group = pg_atomic_read_u64(&request->group);
	WriteSetHeader header;
	PieceHead	head;

	if (group == 0 || item->origin != request->origin)
		return false;
	if (item->incarnation > request->incarnation)
		return true;
	if (piece_peek(payload, item->length, &head))
		return head.kind == PIECE_GIVEN_UP && head.group == group;
	return writeset_peek_header(payload, item->length, &header) && header.piece_count > 0 &&
		header.piece_group == group;
}

bool
open_requests_note_entry(uint64 index, const LogItem *item, const char *payload)
{
	OpenRequest *request = slot_of(item->origin);
	PieceHead	head = {.kind = PIECE_DATA};

	if (item->verdict == LOG_VERDICT_PIECE)
		(void) piece_peek(payload, item->length, &head);
	has_noted_answer |= head.kind == PIECE_ANSWER;
	if (head.kind == PIECE_REQUEST)
	{
		request->origin = item->origin;
		request->incarnation = item->incarnation;
		pg_atomic_write_u64(&request->group, head.group);
		return true;
	}
	if (!closes(request, item, payload))
		return false;
	if (item->verdict == LOG_VERDICT_APPLY && item->incarnation == request->incarnation)
		pg_atomic_write_u64(&shared->last_commit_index, index);
	pg_atomic_write_u64(&request->group, 0);
	return true;
}

void
open_requests_wake_writer(void)
{
	Latch	   *latch = has_noted_answer ? shared->writer_latch : NULL;

	has_noted_answer = false;
	if (latch != NULL)
		SetLatch(latch);
}

void
open_requests_note_accepted(uint32 origin, const char *payload, Size length)
{
	Latch	   *latch = shared->writer_latch;
	PieceHead	head;

	if (length != PIECE_HEAD_BYTES || !piece_peek(payload, length, &head) || head.is_tagged ||
		head.kind != PIECE_ANSWER || head.number != CONFIRM_APPLIED)
		return;
	pg_atomic_write_u64(&shared->confirmations[origin % QUORUM_MAX_MEMBERS], head.group ^ origin);
	if (latch != NULL)
		SetLatch(latch);
}

bool
open_requests_has_confirmed(uint32 node_id, uint64 group)
{
	return pg_atomic_read_u64(&shared->confirmations[node_id % QUORUM_MAX_MEMBERS]) == (group ^ node_id);
}

bool
open_requests_contain(uint32 origin, uint64 group)
{
	return group != 0 && pg_atomic_read_u64(&slot_of(origin)->group) == group;
}

uint64
open_requests_last_commit_index(void)
{
	return pg_atomic_read_u64(&shared->last_commit_index);
}

void
open_requests_await_answers(void)
{
	shared->writer_latch = MyLatch;
}

void
open_requests_begin_confirming(void)
{
	pg_atomic_write_u32(&shared->confirming_pid, (uint32) MyProcPid);
}

void
open_requests_end_confirming(void)
{
	uint32		own_pid = (uint32) MyProcPid;

	/* Another worker may have begun with the next request already. */
	(void) pg_atomic_compare_exchange_u32(&shared->confirming_pid, &own_pid, 0);
}

bool
open_requests_look_for_blocker(void)
{
	int			pid = (int) pg_atomic_read_u32(&shared->confirming_pid);
	int			count = 0;
	Blocker    *blockers = pid != 0 ? find_blockers(pid, &count) : NULL;
	int			blocker = 0;

	for (int i = 0; i < count && blocker == 0; i++)
		blocker = blockers[i].pid;
	pg_atomic_write_u32(&shared->blocker_pid, (uint32) blocker);
	return blocker != 0;
}

int
open_requests_blocker(void)
{
	if (pg_atomic_read_u32(&shared->confirming_pid) == 0)
		return 0;
	return (int) pg_atomic_read_u32(&shared->blocker_pid);
}
