/*
 * row_claims.c
 *	  This node's claims in shared memory; see row_claims.h.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/latch.h"
#include "storage/spin.h"
#include "utils/timestamp.h"

#include "base/node/shmem.h"
#include "base/util/compat.h"
#include "base/util/wait.h"
#include "ipc/flow/row_claims.h"

typedef struct LocalClaim
{
	RowClaim	claim;
	Latch	   *latch;
	uint64		index;			/* of the grant */
	Deadline	ends_at;		/* NO_DEADLINE while its transaction runs */
} LocalClaim;

static struct
{
	slock_t		mutex;
	bool		is_served;		/* read without the lock */
	bool		has_changed;
	uint64		last_ticket;
	int			count;
	LocalClaim	claims[NODE_CLAIMS];
}		   *shared = NULL;

static void
initialize_shared(void)
{
	SpinLockInit(&shared->mutex);
	/* The leader may still have the tickets from before a restart. */
	shared->last_ticket = (uint64) GetCurrentTimestamp();
}

const SharedArea row_claims_area = {
	.name = "pg_quorum row claims",
	.pointer = &shared,
	.size = sizeof(*shared),
	.initialize = initialize_shared
};

/* A backend always finds its own claim, since only those that it has dropped are removed. */
static LocalClaim *
find_claim(uint64 ticket)
{
	for (int i = 0; i < shared->count; i++)
		if (shared->claims[i].claim.ticket == ticket)
			return &shared->claims[i];
	return NULL;
}

/* ---- client backends ---- */

static void
unlock_after_change(void)
{
	shared->has_changed = true;
	SpinLockRelease(&shared->mutex);
	shmem_wake_consensus();
}

bool
row_claims_are_served(void)
{
	return shared->is_served && pg_atomic_read_u32(&QuorumShmem->may_write) != 0;
}

uint64
row_claim_add(uint64 hash, bool *is_inherited)
{
	LocalClaim *local = NULL;
	uint64		ticket = 0;

	SpinLockAcquire(&shared->mutex);
	for (LocalClaim *other = shared->claims; other < shared->claims + shared->count; other++)
		if (other->claim.hash == hash && other->claim.backend == 0 && other->ends_at != 0)
			local = other;
	*is_inherited = local != NULL;
	if (local == NULL && shared->count < NODE_CLAIMS)
	{
		local = &shared->claims[shared->count++];
		*local = (LocalClaim) {.claim = {.ticket = ++shared->last_ticket, .hash = hash}};
	}
	if (local != NULL)
	{
		local->claim.backend = MyBackendId;
		local->latch = MyLatch;
		local->ends_at = NO_DEADLINE;
		ticket = local->claim.ticket;
	}
	unlock_after_change();
	return ticket;
}

ClaimState
row_claim_state(uint64 ticket, uint64 *index)
{
	LocalClaim	local;

	SpinLockAcquire(&shared->mutex);
	local = *find_claim(ticket);
	SpinLockRelease(&shared->mutex);
	*index = local.index;
	return local.claim.state;
}

void
row_claim_seize(uint64 ticket, bool always)
{
	LocalClaim *local;

	SpinLockAcquire(&shared->mutex);
	local = find_claim(ticket);
	for (const LocalClaim *other = shared->claims; other < shared->claims + shared->count; other++)
		if (always || (other->claim.hash == local->claim.hash && other->claim.state == CLAIM_HELD))
			local->claim.state = CLAIM_HELD;
	unlock_after_change();
}

void
row_claim_drop(uint64 ticket, int linger_ms)
{
	Deadline	ends_at = linger_ms > 0 ? deadline_in_ms(linger_ms) : 0;
	LocalClaim *local;

	SpinLockAcquire(&shared->mutex);
	local = find_claim(ticket);
	Assert(local != NULL && local->latch == MyLatch);
	local->claim.backend = 0;
	local->ends_at = local->claim.state == CLAIM_HELD ? ends_at : 0;
	unlock_after_change();
}

/* ---- consensus worker ---- */

void
row_claims_set_served(bool is_served)
{
	shared->is_served = is_served;
}

bool
row_claims_list(ClaimList *list)
{
	Deadline	now = deadline_in_ms(0);
	bool		has_changed;

	list->count = 0;
	SpinLockAcquire(&shared->mutex);
	for (int i = 0; i < shared->count; i++)
		if (shared->claims[i].ends_at > now)
		{
			list->claims[list->count] = shared->claims[i].claim;
			shared->claims[list->count++] = shared->claims[i];
		}
	has_changed = shared->has_changed || list->count < shared->count;
	shared->count = list->count;
	shared->has_changed = false;
	SpinLockRelease(&shared->mutex);
	return has_changed;
}

void
row_claims_take_answer(const ClaimList *answer)
{
	for (const RowClaim *claim = answer->claims; claim < answer->claims + answer->count; claim++)
	{
		LocalClaim *local;
		Latch	   *latch = NULL;

		SpinLockAcquire(&shared->mutex);
		local = find_claim(claim->ticket);
		if (local != NULL && local->claim.state < claim->state)
		{
			local->claim.state = claim->state;
			local->index = answer->index;
			latch = local->latch;
		}
		SpinLockRelease(&shared->mutex);
		if (latch != NULL)
			SetLatch(latch);
	}
}
