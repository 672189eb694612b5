/*
 * poll_rule.h
 *	  When is it worth polling for a commit (queue/polling.h)?
 *
 * It is while commits come one at a time and close behind each other.  Then a client waits for nothing else, and the processors would be idle.  Where commits overlap there is
 * other work for them.  Where commits are far apart, or the quorum is far away, a poll would end in vain.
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
	int			score;			/* grows with each proposal that a poll would have met, within bounds */
	int64_t		window_began_us;	/* the current window of time; lost_us is of its beginning */
	uint64_t	lost_us;
	int64_t		rest_us;		/* the length of the last rest, … */
	int64_t		rest_ends_us;	/* … and its end */
} PollRule;

/*
 * For each batch that is proposed.  is_alone: it is one proposal, and no other transaction of this node is committing.  lost_us: for how long polling processes have had no processor, in sum.
 * Returns until when to poll; 0: not at all.
 */
extern int64_t poll_rule_run(PollRule *rule, int64_t now_us, bool is_alone, uint64_t lost_us);

#endif							/* QUORUM_POLL_RULE_H */
