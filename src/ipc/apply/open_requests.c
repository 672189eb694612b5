/*
 * open_requests.c
 *	  Tracks the requests for confirmation that are not decided yet; see open_requests.h.
 *
 * Processes: the consensus worker writes the requests, and the apply worker reads them.
 */
#include "postgres.h"

#include "common/pg_prng.h"
#include "miscadmin.h"
#include "port/atomics.h"
#include "storage/latch.h"

#include "base/node/shmem.h"
#include "base/util/lock_blockers.h"
#include "ipc/apply/open_requests.h"
#include "log/entries/confirmation.h"
#include "log/entries/writeset.h"

#define MOST_REQUESTS 64

typedef struct OpenRequest
{
	pg_atomic_uint64 group;		/* 0: none */

	/* only the consensus worker reads these */
	uint32		origin;
	uint64		incarnation;
	uint64		index;			/* of its latest repetition */
	bool		is_for_keys;
} OpenRequest;

/* A streaming worker that is working on a request. */
typedef struct Confirmer
{
	pg_atomic_uint32 pid;		/* 0: none */
	pg_atomic_uint32 blocker_pid;	/* the process that it waits for, or 0 */
	pg_atomic_uint64 group;
} Confirmer;

typedef struct OpenRequests
{
	/* A ring.  A backend that has failed stays in it, and is merely woken for nothing. */
	Latch	   *volatile writer_latches[MOST_REQUESTS];
	pg_atomic_uint32 writer_count;
	pg_atomic_uint64 last_commit_index;
	int			used;			/* no later request is open; only for the consensus worker */
	OpenRequest requests[MOST_REQUESTS];
	Confirmer	confirmers[MOST_REQUESTS];

	/* Each node's latest confirmation: the group, which is random, xor the node's ID. */
	pg_atomic_uint64 confirmations[QUORUM_MAX_MEMBERS];
} OpenRequests;

static OpenRequests *shared = NULL;
static bool has_noted_answer = false;
static Confirmer *own_confirmer = NULL;

static void
initialize_shared(void)
{
	pg_atomic_init_u64(&shared->last_commit_index, 0);
	pg_atomic_init_u32(&shared->writer_count, 0);
	for (int i = 0; i < MOST_REQUESTS; i++)
	{
		pg_atomic_init_u64(&shared->requests[i].group, 0);
		pg_atomic_init_u32(&shared->confirmers[i].pid, 0);
		pg_atomic_init_u32(&shared->confirmers[i].blocker_pid, 0);
		pg_atomic_init_u64(&shared->confirmers[i].group, 0);
	}
	for (int i = 0; i < QUORUM_MAX_MEMBERS; i++)
		pg_atomic_init_u64(&shared->confirmations[i], 0);
}

const SharedArea open_requests_area = {
	.name = "pg_quorum open requests",
	.pointer = &shared,
	.size = sizeof(OpenRequests),
	.initialize = initialize_shared
};

static OpenRequest *
find_request(uint64 group)
{
	for (int i = 0; i < MOST_REQUESTS; i++)
		if (pg_atomic_read_u64(&shared->requests[i].group) == group)
			return &shared->requests[i];
	return NULL;
}

static void
open_request(uint64 index, const LogItem *item, const ChunkHead *head)
{
	OpenRequest *request = find_request(head->group);

	if (request == NULL)
		request = find_request(0);
	if (request == NULL)
	{
		request = shared->requests;
		for (int i = 1; i < MOST_REQUESTS; i++)
			if (shared->requests[i].index < request->index)
				request = &shared->requests[i];
	}
	shared->used = Max(shared->used, (int) (request - shared->requests) + 1);
	request->origin = item->origin;
	request->incarnation = item->incarnation;
	request->index = index;
	request->is_for_keys = (head->earlier_index & CONFIRM_IS_FOR_KEYS) != 0;
	pg_atomic_write_u64(&request->group, head->group);
}

/* The transaction's final entry, its cancellation, or any entry after a restart of its node. */
static bool
closes(OpenRequest *request, const LogItem *item, const char *payload)
{
	uint64		group = pg_atomic_read_u64(&request->group);
	WriteSetHeader header;
	ChunkHead	head;

	if (group == 0 || item->origin != request->origin)
		return false;
	if (item->incarnation > request->incarnation)
		return true;
	if (chunk_peek(payload, item->length, &head))
		return head.kind == CHUNK_CANCELED && head.group == group;
	return writeset_peek_header(payload, item->length, &header) && header.piece_count > 0 &&
		header.piece_group == group;
}

bool
open_requests_note_entry(uint64 index, const LogItem *item, const char *payload)
{
	ChunkHead	head = {.kind = CHUNK_DATA};
	bool		has_closed = false;

	Assert(MyProcPid == QuorumShmem->consensus_pid);
	if (item->verdict == LOG_VERDICT_PIECE)
		(void) chunk_peek(payload, item->length, &head);
	has_noted_answer |= head.kind == CHUNK_ANSWER;
	for (int i = 0; i < shared->used; i++)
	{
		OpenRequest *request = &shared->requests[i];

		if (!closes(request, item, payload))
			continue;
		if (item->verdict == LOG_VERDICT_APPLY && item->incarnation == request->incarnation && !request->is_for_keys)
			pg_atomic_write_u64(&shared->last_commit_index, index);
		pg_atomic_write_u64(&request->group, 0);
		has_closed = true;
	}
	while (shared->used > 0 && pg_atomic_read_u64(&shared->requests[shared->used - 1].group) == 0)
		shared->used--;
	if (head.kind == CHUNK_REQUEST)
		open_request(index, item, &head);
	return has_closed || head.kind == CHUNK_REQUEST;
}

static void
wake_writers(void)
{
	for (int i = 0; i < MOST_REQUESTS; i++)
	{
		Latch	   *latch = shared->writer_latches[i];

		if (latch != NULL)
			SetLatch(latch);
	}
}

void
open_requests_wake_writer(void)
{
	if (has_noted_answer)
		wake_writers();
	has_noted_answer = false;
}

void
open_requests_note_accepted(uint32 origin, const char *payload, Size length)
{
	ChunkHead	head;

	if (length != CHUNK_HEAD_BYTES || !chunk_peek(payload, length, &head) || head.is_tagged ||
		head.kind != CHUNK_ANSWER || head.number != CONFIRM_APPLIED)
		return;
	pg_atomic_write_u64(&shared->confirmations[origin % QUORUM_MAX_MEMBERS], head.group ^ origin);
	wake_writers();
}

bool
open_requests_has_confirmed(uint32 node_id, uint64 group)
{
	return pg_atomic_read_u64(&shared->confirmations[node_id % QUORUM_MAX_MEMBERS]) == (group ^ node_id);
}

bool
open_requests_contain(uint64 group)
{
	return group != 0 && find_request(group) != NULL;
}

uint64
open_requests_last_commit_index(void)
{
	return pg_atomic_read_u64(&shared->last_commit_index);
}

void
open_requests_await_answers(void)
{
	shared->writer_latches[pg_atomic_fetch_add_u32(&shared->writer_count, 1) % MOST_REQUESTS] = MyLatch;
}

void
open_requests_stop_waiting(void)
{
	for (int i = 0; i < MOST_REQUESTS; i++)
		if (shared->writer_latches[i] == MyLatch)
			shared->writer_latches[i] = NULL;
}

void
open_requests_begin_confirming(uint64 group)
{
	/* If no place is free, the only loss is that this worker's blocker is not reported. */
	for (int i = 0; i < MOST_REQUESTS && own_confirmer == NULL; i++)
	{
		uint32		nobody = 0;

		if (pg_atomic_compare_exchange_u32(&shared->confirmers[i].pid, &nobody, (uint32) MyProcPid))
			own_confirmer = &shared->confirmers[i];
	}
	if (own_confirmer != NULL)
		pg_atomic_write_u64(&own_confirmer->group, group);
}

void
open_requests_end_confirming(void)
{
	if (own_confirmer == NULL)
		return;
	pg_atomic_write_u32(&own_confirmer->blocker_pid, 0);
	(void) pg_atomic_exchange_u32(&own_confirmer->pid, 0);
	own_confirmer = NULL;
}

bool
open_requests_look_for_blocker(void)
{
	bool		found = false;

	for (Confirmer *confirmer = shared->confirmers; confirmer < shared->confirmers + MOST_REQUESTS; confirmer++)
	{
		int			pid = (int) pg_atomic_read_u32(&confirmer->pid);
		int			count = 0;
		Blocker    *blockers = pid != 0 ? find_blockers(pid, &count) : NULL;
		int			blocker = 0;

		for (int i = 0; i < count && blocker == 0; i++)
			blocker = blockers[i].pid;
		pg_atomic_write_u32(&confirmer->blocker_pid, (uint32) blocker);
		found |= blocker != 0;
	}
	return found;
}

int
open_requests_blocker(uint64 *group)
{
	int			chosen = 0;
	uint64		seen = 0;

	*group = 0;
	for (Confirmer *confirmer = shared->confirmers; confirmer < shared->confirmers + MOST_REQUESTS; confirmer++)
	{
		int			blocker = (int) pg_atomic_read_u32(&confirmer->blocker_pid);

		/* Reservoir sampling, so that each writer soon sees a report about its own transaction. */
		if (blocker != 0 && pg_atomic_read_u32(&confirmer->pid) != 0 &&
			pg_prng_uint64_range(&pg_global_prng_state, 0, seen++) == 0)
		{
			chosen = blocker;
			*group = pg_atomic_read_u64(&confirmer->group);
		}
	}
	return chosen;
}
