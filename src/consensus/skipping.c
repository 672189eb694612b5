/*
 * skipping.c
 *	  Proposes to skip an entry that no node can apply (quorum.skip_entry).
 *
 * Process: consensus worker.  While apply has stopped, the proposal queue is closed.  This request
 * must get through anyway, so it has its own field in shared memory.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "consensus/worker_internal.h"
#include "ipc/proposals/proposal_queue.h"
#include "log/entries/writeset.h"

/*
 * The request waits while there is no quorum.  If the proposal is lost, the requester repeats it.
 */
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
