/*
 * database_positions.c
 *	  See database_positions.h.  Process: any.
 *
 * Locks: none.  A hint may be read while it is written, because its reader verifies the row.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "port/atomics.h"

#include "base/node/shmem.h"
#include "ipc/positions/database_positions.h"
#include "ipc/proposals/turn.h"

#define HINT_SETS 509			/* databases that share one only have to scan more often */

typedef struct DatabasePositions
{
	pg_atomic_uint64 last_tagged_index;
	pg_atomic_uint64 highest_at_start;
	pg_atomic_uint64 long_rounds_until;
	ItemPointerData hints[HINT_SETS][COMMIT_WINDOW + 1];
} DatabasePositions;

static DatabasePositions *shared = NULL;

static void
initialize_shared(void)
{
	pg_atomic_init_u64(&shared->last_tagged_index, 0);
	pg_atomic_init_u64(&shared->highest_at_start, 0);
	pg_atomic_init_u64(&shared->long_rounds_until, 0);
}

const SharedArea database_positions_area = {
	.name = "pg_quorum database positions",
	.pointer = &shared,
	.size = sizeof(DatabasePositions),
	.initialize = initialize_shared
};

uint64
last_tagged_index(void)
{
	return pg_atomic_read_u64(&shared->last_tagged_index);
}

void
note_tagged_index(uint64 index)
{
	/* There is one writer, so the maximum needs no compare-and-swap. */
	Assert(MyProcPid == QuorumShmem->consensus_pid);

	/* A consensus worker that is restarted delivers old entries again. */
	if (index > last_tagged_index())
		pg_atomic_write_u64(&shared->last_tagged_index, index);
	pg_write_barrier();
}

void
note_long_round(uint64 last_index)
{
	Assert(MyProcPid == QuorumShmem->apply_pid);
	if (last_index > pg_atomic_read_u64(&shared->long_rounds_until))
		pg_atomic_write_u64(&shared->long_rounds_until, last_index);
	pg_write_barrier();
}

uint64
round_span_at(uint64 index)
{
	pg_read_barrier();			/* the caller has found the index in a row */
	return index <= pg_atomic_read_u64(&shared->long_rounds_until) ? LONG_ROUND_ENTRIES : ROUND_ENTRIES;
}

uint64
highest_position_at_start(void)
{
	return pg_atomic_read_u64(&shared->highest_at_start);
}

void
set_highest_position_at_start(uint64 index)
{
	pg_atomic_write_u64(&shared->highest_at_start, index);
}

ItemPointerData
database_position_hint(uint32 place)
{
	return shared->hints[MyDatabaseId % HINT_SETS][place];
}

void
database_position_set_hint(uint32 place, const ItemPointerData *tid)
{
	shared->hints[MyDatabaseId % HINT_SETS][place] = *tid;
}
