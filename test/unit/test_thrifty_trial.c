/*
 * test_thrifty_trial.c
 *	  The leader asks a quorum first where commits wait less for it, and finds out by itself.
 */
#include "consensus/thrifty_trial.h"
#include "tap.h"

#define MS 1000
#define SECOND (1000 * MS)
#define STALL_EVERY (SECOND / 10)

typedef struct Load
{
	ThriftyTrial trial;
	int64_t		now_us;
	uint64_t	commits;
	uint64_t	waited_us;
	bool		is_thrifty;
	uint64_t	stall_us;		/* ten times a second the machine stands still for so long */
} Load;

/* For how much of that time is a quorum asked first, in per cent?  Commits wait that long under each of the two ways, and each tenth one five times longer. */
static int
run_for(Load *load, int64_t duration_us, uint64_t thrifty_us, uint64_t all_us)
{
	int64_t		end_us = load->now_us + duration_us;
	int64_t		thrifty_time_us = 0;

	while (load->now_us < end_us)
	{
		uint64_t	wait_us = load->is_thrifty ? thrifty_us : all_us;

		wait_us *= load->commits % 10 == 0 ? 5 : 1;
		if (load->now_us / STALL_EVERY != (load->now_us + (int64_t) wait_us) / STALL_EVERY)
			wait_us += load->stall_us;
		load->commits++;
		load->waited_us += wait_us;
		load->now_us += (int64_t) wait_us;
		thrifty_time_us += load->is_thrifty ? (int64_t) wait_us : 0;
		load->is_thrifty = thrifty_trial_run(&load->trial, load->now_us, load->commits, load->waited_us);
	}
	return (int) (100 * thrifty_time_us / duration_us);
}

static void
the_faster_way_is_used(void)
{
	Load		load = {0};

	ok(run_for(&load, 2 * SECOND, 400, 500) > 60, "within two seconds a quorum is asked first where that is faster");
	ok(run_for(&load, 20 * SECOND, 400, 500) > 90, "nearly always from then on");
	ok(run_for(&load, 8 * SECOND, 600, 500) < 80, "if it becomes slower that is found out");
	ok(run_for(&load, 20 * SECOND, 600, 500) < 10, "and all are asked at once, but for a trial now and then");
	ok(run_for(&load, 12 * SECOND, 400, 500) > 50, "and back again");
}

static void
work_is_spared_where_it_is_as_fast(void)
{
	Load		load = {0};

	ok(run_for(&load, 20 * SECOND, 520, 500) > 90, "a quorum is asked first where commits wait hardly longer for it");
}

/* Each commit waits for 20 ms, since its client is alone: there is nothing to spare. */
static void
all_are_asked_where_there_is_little_to_do(void)
{
	Load		load = {0};

	ok(run_for(&load, 10 * SECOND, 10 * MS, 20 * MS) == 0, "a few commits ask all");
	(void) run_for(&load, 2 * SECOND, 400, 500);
	load.now_us += SECOND;
	ok(!thrifty_trial_run(&load.trial, load.now_us, load.commits, load.waited_us), "and so does the first one after a pause");
	ok(run_for(&load, 100 * MS, 400, 500) > 80, "many commits behind it ask a quorum first again at once");
}

static void
a_quota_decides_nothing(void)
{
	Load		faster = {.stall_us = 15000};
	Load		slower = {.stall_us = 15000};

	ok(run_for(&faster, 60 * SECOND, 400, 480) > 90, "on a machine that is stopped ten times a second a quorum is asked first where that is faster");
	ok(run_for(&slower, 60 * SECOND, 480, 400) < 10, "and not where it is slower");
}

int
main(void)
{
	the_faster_way_is_used();
	work_is_spared_where_it_is_as_fast();
	all_are_asked_where_there_is_little_to_do();
	a_quota_decides_nothing();
	return tap_done();
}
