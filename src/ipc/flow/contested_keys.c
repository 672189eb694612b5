/*
 * contested_keys.c
 *	  Counts each node's consecutive losses of a key; see contested_keys.h.
 *
 * Processes: the consensus worker writes, and committing backends read.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "miscadmin.h"
#include "storage/condition_variable.h"
#include "utils/lsyscache.h"

#include "base/node/shmem.h"
#include "base/util/wait.h"
#include "ipc/flow/contested_keys.h"

#define KEY_SLOTS 256
#define FORGET_AFTER_MS 10000

/*
 * How long the others wait after a loss.  A single conflict costs nobody anything.  The time grows as a
 * client's backoff does, until it also covers the distance.  It then starts over, because waiting does
 * not help a client that never retries.
 */
static const int wait_ms[] = {0, 100, 200, 400, 800};

#define LONGEST_WAIT_MS (wait_ms[lengthof(wait_ms) - 1])

typedef struct Loser
{
	uint32		losses;			/* since its last commit of the key */
	Deadline	owed_until;
} Loser;

typedef struct ContestedKey
{
	uint64		hash;			/* a newly contested key replaces the one in its slot */
	Loser		losers[QUORUM_MAX_MEMBERS]; /* by node ID, modulo their number */
} ContestedKey;

static struct
{
	ConditionVariable loser_committed;
	ContestedKey keys[KEY_SLOTS];
}		   *shared = NULL;

static void
initialize_shared(void)
{
	ConditionVariableInit(&shared->loser_committed);
}

const SharedArea contested_keys_area = {
	.name = "pg_quorum contested keys",
	.pointer = &shared,
	.size = sizeof(*shared),
	.initialize = initialize_shared
};

void
contested_key_note_loss(uint64 hash, uint32 node_id)
{
	ContestedKey *key = &shared->keys[hash % KEY_SLOTS];
	Loser	   *loser = &key->losers[node_id % QUORUM_MAX_MEMBERS];

	/* The only writer takes no lock.  Half an update merely changes how long a reader waits. */
	Assert(MyProcPid == QuorumShmem->consensus_pid);
	if (key->hash != hash)
		*key = (ContestedKey) {hash};
	if (ms_since(loser->owed_until) > FORGET_AFTER_MS)
		loser->losses = 0;
	loser->owed_until = deadline_in_ms(wait_ms[loser->losses++ % lengthof(wait_ms)]);
}

void
contested_key_note_commit(uint64 hash, uint32 node_id)
{
	ContestedKey *key = &shared->keys[hash % KEY_SLOTS];
	Loser	   *loser = &key->losers[node_id % QUORUM_MAX_MEMBERS];

	if (key->hash != hash || loser->losses == 0)
		return;
	*loser = (Loser) {0};
	ConditionVariableBroadcast(&shared->loser_committed);
}

/* Only a node with more losses than this one goes first, so no two nodes wait for each other. */
static Deadline
owed_until(uint64 hash)
{
	const volatile ContestedKey *key = &shared->keys[hash % KEY_SLOTS];
	Deadline	until = 0;

	for (int i = 0; key->hash == hash && i < QUORUM_MAX_MEMBERS; i++)
		if (key->losers[i].losses > key->losers[shmem_node_id() % QUORUM_MAX_MEMBERS].losses)
			until = Max(until, key->losers[i].owed_until);
	return until;
}

void
contested_key_wait(uint64 hash, Oid relid, int64 *began_us)
{
	Deadline	until;

	/* A node that has lost a lock of our services waits for its release, which must not be delayed. */
	if (owed_until(hash) == 0 || get_rel_namespace(relid) == get_namespace_oid("quorum", true))
		return;
	while ((until = owed_until(hash)) != 0)
	{
		long		left_ms;

		if (*began_us == 0)
			*began_us = monotonic_us();
		left_ms = Min(ms_until(until), LONGEST_WAIT_MS - ms_since(*began_us));
		if (left_ms <= 0)
			break;
		(void) ConditionVariableTimedSleep(&shared->loser_committed, left_ms, quorum_wait(WAIT_FLOW_CONTROL));
	}
	ConditionVariableCancelSleep();
}
