/*
 * poll_rule.h
 *	  Decides when polling for a commit is worthwhile (ipc/proposals/polling.h).
 *
 * Polling pays while a few clients commit in quick succession: they all wait for the consensus
 * worker, and the CPUs would be idle.  A session polls too, but only if it is the only one
 * committing, since several would compete for CPUs.  With many clients no CPU is idle, and when
 * batches are far apart a poll would expire unused.
 *
 * A polling process yields the CPU.  Next to a CPU-bound program, that costs a whole time slice.
 * Polling also uses up a container's quota sooner.  Both show as time without a CPU, and polling
 * then rests, with exponential backoff.
 *
 * Pure: no Postgres, no clock, no globals.  Process: consensus worker, tests.
 */
#ifndef QUORUM_POLL_RULE_H
#define QUORUM_POLL_RULE_H

#include <stdbool.h>
#include <stdint.h>

/* Initialize to zeros. */
typedef struct PollRule
{
	int64_t		proposed_us;	/* time of the last batch */
	int			worker_score;	/* rises, up to a limit, with each batch that came in time for a poll */
	int			session_score;	/* the same, for batches of one */
	int64_t		window_began_us;	/* start of the current window */
	uint64_t	lost_us;
	int64_t		rest_us;		/* length of the last rest */
	int64_t		rest_ends_us;	/* end of the last rest */
} PollRule;

/* The time until which each process should poll; 0 for no polling. */
typedef struct PollTimes
{
	int64_t		worker_us;
	int64_t		session_us;
} PollTimes;

/*
 * Call for each proposed batch.  committing is the number of this node's committing transactions,
 * including those of the batch.  lost_us is the total time that polling processes have spent
 * without a CPU.
 */
extern PollTimes poll_rule_run(PollRule *rule, int64_t now_us, int committing, uint64_t lost_us);

#endif							/* QUORUM_POLL_RULE_H */
