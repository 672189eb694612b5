/*
 * token_memory.c
 *	  What is shared about the tokens that certification remembers.  See the header.
 *
 * Invariant: within the life of the server, and in one cluster, no number falls.  Somebody may hold a verdict, or have applied an entry, that is newer than the log as
 * a worker that was started anew knows it at first.
 */
#include "postgres.h"

#include <unistd.h>

#include "port/atomics.h"

#include "base/node/identity.h"
#include "log/entries/token_memory.h"

typedef struct TokenMemory
{
	uint64		cluster_id;		/* for the consensus worker alone, as the next; 0: nothing was begun */
	uint32		node_id;
	pg_atomic_uint64 put_count;
	pg_atomic_uint64 floor;
	pg_atomic_uint32 has_fences;
} TokenMemory;

static TokenMemory *memory = NULL;

static void
initialize_shared(void)
{
	pg_atomic_init_u64(&memory->put_count, 0);
	pg_atomic_init_u64(&memory->floor, 0);
	pg_atomic_init_u32(&memory->has_fences, 0);
}

const SharedArea token_memory_area = {
	.name = "pg_quorum tokens",
	.pointer = &memory,
	.size = sizeof(TokenMemory),
	.initialize = initialize_shared
};

uint64
token_memory_floor(void)
{
	return pg_atomic_read_u64(&memory->floor);
}

uint64
token_memory_count(void)
{
	return Min(pg_atomic_read_u64(&memory->put_count), CERTIFIER_TOKEN_CAPACITY);
}

bool
token_memory_needs_fence(void)
{
	return pg_atomic_read_u32(&memory->has_fences) == 0 && pg_atomic_read_u64(&memory->put_count) >= CERTIFIER_TOKEN_CAPACITY / 2;
}

void
token_memory_begin(uint64 cluster_id, uint32 node_id)
{
	if (memory->cluster_id == cluster_id && memory->node_id == node_id)
		return;
	memory->cluster_id = cluster_id;
	memory->node_id = node_id;
	pg_atomic_write_u64(&memory->floor, 0);
	pg_atomic_write_u64(&memory->put_count, 0);
	pg_atomic_write_u32(&memory->has_fences, 0);
}

void
token_memory_publish(const Certifier *certifier)
{
	pg_atomic_write_u64(&memory->floor, Max(token_memory_floor(), certifier->token_floor));
	if (certifier->has_fences)
		pg_atomic_write_u32(&memory->has_fences, 1);
	pg_atomic_write_u64(&memory->put_count, Max(pg_atomic_read_u64(&memory->put_count), certifier->tokens.put_count));
}
