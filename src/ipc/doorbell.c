/*
 * doorbell.c
 *	  See doorbell.h.
 *
 * Invariants
 *	 1. The state changes by atomic exchange only.  So who rings finds the worker asleep and writes, or the worker finds that it has rung and does not sleep.
 *	 2. The descriptor is emptied before the state says ASLEEP, so what is written for that sleep ends it.  What comes late for an earlier one costs a turn of the loop.
 *
 * Locks: none.
 */
#include "postgres.h"

#ifdef __linux__
#include <sys/eventfd.h>
#endif
#include <unistd.h>

#include "port/atomics.h"
#include "storage/shmem.h"

#include "base/node/shmem.h"
#include "ipc/doorbell.h"

typedef enum DoorbellState
{
	DOORBELL_AWAKE,
	DOORBELL_ASLEEP,
	DOORBELL_RUNG
} DoorbellState;

static pg_atomic_uint32 *state = NULL;
static pgsocket descriptor = PGINVALID_SOCKET;
static bool must_be_emptied = false;

void
doorbell_init(void)
{
#ifdef __linux__
	descriptor = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
#endif
}

Size
doorbell_shmem_size(void)
{
	return sizeof(pg_atomic_uint32);
}

void
doorbell_shmem_startup(void)
{
	bool		found;

	state = ShmemInitStruct("pg_quorum doorbell", doorbell_shmem_size(), &found);
	if (!found)
		pg_atomic_init_u32(state, DOORBELL_AWAKE);
}

void
doorbell_ring(void)
{
	const uint64 one = 1;

	if (pg_atomic_exchange_u32(state, DOORBELL_RUNG) != DOORBELL_ASLEEP)
		return;
	if (descriptor == PGINVALID_SOCKET || write(descriptor, &one, sizeof(one)) < 0)
		shmem_wake_consensus();
}

pgsocket
doorbell_descriptor(void)
{
	return descriptor;
}

void
doorbell_before_wait(void)
{
	uint64		rings;

	if (must_be_emptied && read(descriptor, &rings, sizeof(rings)) < 0 && errno != EAGAIN)
		elog(ERROR, "could not read the doorbell of the consensus worker: %m");
	must_be_emptied = false;
}

bool
doorbell_has_rung(void)
{
	return pg_atomic_read_u32(state) == DOORBELL_RUNG;
}

bool
doorbell_may_sleep(void)
{
	return pg_atomic_exchange_u32(state, DOORBELL_ASLEEP) != DOORBELL_RUNG;
}

void
doorbell_woke_up(bool is_readable)
{
	must_be_emptied = is_readable;
	(void) pg_atomic_exchange_u32(state, DOORBELL_AWAKE);	/* a barrier, too */
}
