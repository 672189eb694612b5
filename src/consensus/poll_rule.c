/*
 * poll_rule.c
 *	  See poll_rule.h.
 */
#include "consensus/poll_rule.h"

#define POLL_US 2000			/* after a proposal, for its outcome and the next one */
#define FEW 16					/* the worker polls for at most this many committers */

#define LEAST_SCORE 16
#define HIGHEST_SCORE 32
#define LATE_PENALTY 2
#define CROWD_PENALTY 8

#define WINDOW_US 100000		/* the period of a container's CPU quota */

/* CPU time that the worker and the session may lose in a window: about what polling gains. */
#define MOST_LOST_US 25000

#define SHORTEST_REST_US 100000
#define REST_GROWTH 4
#define LONGEST_REST_US 6400000
#define CALM_US 1000000			/* a loss this long after a rest restarts the backoff */

static int
next_score(int score, bool are_too_many, bool is_late)
{
	if (are_too_many)
		score -= CROWD_PENALTY;
	else if (is_late)
		score -= LATE_PENALTY;
	else if (score < HIGHEST_SCORE)
		score++;
	return score < 0 ? 0 : score;
}

static void
begin_rest(PollRule *rule, int64_t now_us)
{
	if (rule->rest_us == 0 || now_us - rule->rest_ends_us > CALM_US)
		rule->rest_us = SHORTEST_REST_US;
	else if (rule->rest_us < LONGEST_REST_US)
		rule->rest_us *= REST_GROWTH;
	rule->rest_ends_us = now_us + rule->rest_us;
}

static void
weigh_loss(PollRule *rule, int64_t now_us, uint64_t lost_us)
{
	/* lost_us is a running total, and rule->lost_us its value at the start of the window. */
	bool		is_too_much = lost_us - rule->lost_us > MOST_LOST_US;

	if (is_too_much && now_us >= rule->rest_ends_us)
		begin_rest(rule, now_us);
	if (is_too_much || now_us - rule->window_began_us >= WINDOW_US)
	{
		rule->window_began_us = now_us;
		rule->lost_us = lost_us;
	}
}

static int64_t
end_of_poll(const PollRule *rule, int64_t now_us, int score)
{
	return score >= LEAST_SCORE && now_us >= rule->rest_ends_us ? now_us + POLL_US : 0;
}

PollTimes
poll_rule_run(PollRule *rule, int64_t now_us, int committing, uint64_t lost_us)
{
	bool		is_late = now_us - rule->proposed_us > POLL_US;

	rule->proposed_us = now_us;
	rule->worker_score = next_score(rule->worker_score, committing > FEW, is_late);
	rule->session_score = next_score(rule->session_score, committing > 1, is_late);
	weigh_loss(rule, now_us, lost_us);
	return (PollTimes) {.worker_us = end_of_poll(rule, now_us, rule->worker_score),
						.session_us = end_of_poll(rule, now_us, rule->session_score)};
}
