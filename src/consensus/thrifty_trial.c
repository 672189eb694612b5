/*
 * thrifty_trial.c
 *	  See thrifty_trial.h.
 *
 * Two consecutive time windows form a pair, one for each method.  The method with the shorter
 * commit wait wins the pair, and the thrifty quorum wins a close result.  So neither one slow disk
 * write nor a change in load decides the choice.  Between trials, the method that has won more
 * pairs is used.
 */
#include "consensus/thrifty_trial.h"

/* The period of a container's CPU quota, so that each window includes one throttling pause. */
#define WINDOW_US 100000

#define FEW_COMMITS 16			/* with no more per window, there is nothing to save or measure */

/*
 * When CPUs are scarce, the saved work speeds up everything else more than the wait for the quorum.
 */
#define THRIFTY_ALLOWANCE 1.1

#define LARGEST_BALANCE 4
#define REST_WINDOWS 50			/* between pairs, while the current method keeps winning */

static void
end_pair(ThriftyTrial *trial, double wait_us)
{
	bool		was_thrifty = trial->balance > 0;
	double		thrifty_wait_us = trial->is_thrifty ? wait_us : trial->other_wait_us;
	double		all_wait_us = trial->is_thrifty ? trial->other_wait_us : wait_us;
	bool		thrifty_wins = thrifty_wait_us < all_wait_us * THRIFTY_ALLOWANCE;

	if (thrifty_wins && trial->balance < LARGEST_BALANCE)
		trial->balance++;
	if (!thrifty_wins && trial->balance > -LARGEST_BALANCE)
		trial->balance--;
	trial->is_thrifty = trial->balance > 0;
	trial->other_wait_us = 0;
	trial->rest = thrifty_wins == was_thrifty &&
		(trial->balance == LARGEST_BALANCE || trial->balance == -LARGEST_BALANCE) ?
		REST_WINDOWS : 0;
}

static void
end_window(ThriftyTrial *trial, int64_t duration_us, uint64_t commits, uint64_t waited_us)
{
	double		wait_us = (double) waited_us / (double) (commits > 0 ? commits : 1);

	trial->is_paused = commits <= (uint64_t) (FEW_COMMITS * duration_us / WINDOW_US);
	if (trial->is_paused)
	{
		trial->is_thrifty = false;
		trial->other_wait_us = 0;
	}
	else if (trial->rest > 0)
	{
		trial->is_thrifty = trial->balance > 0;
		trial->rest--;
	}
	else if (trial->other_wait_us > 0)
		end_pair(trial, wait_us);
	else
	{
		trial->other_wait_us = wait_us;
		trial->is_thrifty = !trial->is_thrifty;
	}
}

/*
 * After a pause, resume the winning method as soon as there is enough load, without waiting for the
 * window to end.
 */
static bool
ends_pause(const ThriftyTrial *trial, uint64_t commits)
{
	return trial->is_paused && trial->rest > 0 && commits - trial->commits > FEW_COMMITS;
}

bool
thrifty_trial_run(ThriftyTrial *trial, int64_t now_us, uint64_t commits, uint64_t waited_us)
{
	if (now_us - trial->began_us < WINDOW_US && !ends_pause(trial, commits))
		return trial->is_thrifty;
	end_window(trial, now_us - trial->began_us, commits - trial->commits, waited_us - trial->waited_us);
	trial->began_us = now_us;
	trial->commits = commits;
	trial->waited_us = waited_us;
	return trial->is_thrifty;
}
