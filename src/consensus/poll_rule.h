/*
 * poll_rule.h
 *	  When is it worth polling for a commit (ipc/polling.h)?
 *
 * It is while a few clients commit close behind each other.  Then they all wait for the consensus worker, and the processors would be idle.  A session polls, too, only if it is
 * alone: several would take the processors from each other.  A crowd leaves none idle.  Where batches are far apart, a poll would end in vain.
 *
 * Who polls lets others run first.  Beside a program that always computes that costs a whole time slice, and a container's quota is used up sooner.  Both show as time
 * without a processor.  Then polling rests, and longer each time.
 *
 * Pure: no Postgres, no clock, no globals.  Process: consensus worker, tests.
 */
#ifndef QUORUM_POLL_RULE_H
#define QUORUM_POLL_RULE_H

#include <stdbool.h>
#include <stdint.h>

/* All zero at the beginning. */
typedef struct PollRule
{
	int64_t		proposed_us;	/* the last time */
	int			worker_score;	/* grows with each batch that a poll would have met, within bounds */
	int			session_score;	/* the same, for batches of one */
	int64_t		window_began_us;	/* the current window of time; lost_us is of its beginning */
	uint64_t	lost_us;
	int64_t		rest_us;		/* the length of the last rest, … */
	int64_t		rest_ends_us;	/* … and its end */
} PollRule;

/* Until when each is to poll; 0: not at all. */
typedef struct PollTimes
{
	int64_t		worker_us;
	int64_t		session_us;
} PollTimes;

/* For each batch that is proposed.  committing: transactions of this node, with those of the batch.  lost_us: for how long polling processes have had no processor, in sum. */
extern PollTimes poll_rule_run(PollRule *rule, int64_t now_us, int committing, uint64_t lost_us);

#endif							/* QUORUM_POLL_RULE_H */
