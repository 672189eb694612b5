/*
 * skipping.c
 *	  Proposes that an entry which no node can apply is to take no effect (quorum.skip_entry).
 *
 * Process: consensus worker.  While entries cannot be applied the queue of the backends is closed, and rightly so.  This one has to pass all the same, so it comes by a
 * place of its own.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "consensus/worker_internal.h"
#include "ipc/proposal_queue.h"
#include "log/entries/writeset.h"

/* As long as nobody leads it waits; if it is lost on the way, whoever asked asks again. */
void
skip_on_request(const PaxosStatus *status)
{
	uint64		index = pg_atomic_read_u64(&QuorumShmem->skip_request);
	StringInfoData payload;

	if (index == 0 || !status->has_quorum)
		return;
	initStringInfo(&payload);
	writeset_begin(&payload);
	writeset_put_skip(&payload, index);
	writeset_finish(&payload, index, 0, 0, 0, 1);
	if (worker_propose(PAXOS_VALUE_DATA, proposal_next_sequence(), payload.data, payload.len))
		pg_atomic_write_u64(&QuorumShmem->skip_request, 0);
	pfree(payload.data);
}
