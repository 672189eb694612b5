/*
 * test_poll_rule.c
 *	  The worker polls for a few clients that commit fast, and a session if it is alone.  Nobody does on a machine that has no processor to spare.
 */
#include "consensus/poll_rule.h"
#include "tap.h"

#define MS INT64_C(1000)
#define SECOND (1000 * MS)

typedef struct Load
{
	PollRule	rule;
	int64_t		now_us;
	PollTimes	until;
	uint64_t	lost_us;
	int64_t		commits;
	int			others;			/* so many other transactions are committing … */
	int			overlaps_each;	/* … beside every so many commits; 0: beside none */
	int			session_share;	/* of the last run's commits, those that a session polled for, in per cent */
	int			loses_each;		/* every so many commits a process that polls … */
	int64_t		loses_us;		/* … has no processor for so long */
} Load;

/* Commits follow each other at that distance.  For how many of them does the worker poll, in per cent? */
static int
run_for(Load *load, int64_t duration_us, int64_t distance_us)
{
	int64_t		end_us = load->now_us + duration_us;
	int64_t		before = load->commits;
	int64_t		by_worker = 0;
	int64_t		by_session = 0;
	int64_t		count;

	while (load->now_us < end_us)
	{
		bool		is_alone = load->overlaps_each == 0 || load->commits % load->overlaps_each != 0;

		load->until = poll_rule_run(&load->rule, load->now_us, is_alone ? 1 : 1 + load->others, load->lost_us);
		by_worker += load->until.worker_us > load->now_us;
		by_session += load->until.session_us > load->now_us;
		if (load->until.worker_us > load->now_us && load->loses_each != 0 && load->commits % load->loses_each == 0)
		{
			load->lost_us += (uint64_t) load->loses_us;
			load->now_us += load->loses_us;
		}
		load->commits++;
		load->now_us += distance_us;
	}
	count = load->commits > before ? load->commits - before : 1;
	load->session_share = (int) (100 * by_session / count);
	return (int) (100 * by_worker / count);
}

static void
a_lone_fast_client_is_polled_for(void)
{
	Load		load = {.now_us = SECOND};

	ok(run_for(&load, 4 * MS, 400) == 0, "a few commits are not polled for");
	(void) run_for(&load, 10 * MS, 400);
	ok(run_for(&load, 10 * SECOND, 400) == 100 && load.session_share == 100, "many that follow each other closely are, by their session too");
	ok(run_for(&load, 10 * SECOND, 1800) == 100 && load.session_share == 100, "also where each takes nearly two milliseconds");
	ok(load.until.worker_us <= load.now_us + 2 * MS && load.until.session_us <= load.now_us + 2 * MS, "for no longer than that after the last");
	load.now_us += SECOND;
	ok(run_for(&load, 4 * MS, 400) == 100, "one pause changes nothing");
	ok(run_for(&load, SECOND, 3 * MS) <= 3, "if they come more slowly it ends soon");
	ok(run_for(&load, 10 * SECOND, 3 * MS) == 0 && load.session_share == 0, "and for good");
}

static void
commits_that_overlap_leave_it_to_the_worker(void)
{
	Load		often = {.now_us = SECOND, .others = 1, .overlaps_each = 8};
	Load		seldom = {.now_us = SECOND, .others = 1, .overlaps_each = 500};
	Load		few = {.now_us = SECOND, .others = 15, .overlaps_each = 1};
	Load		crowd = {.now_us = SECOND, .others = 16, .overlaps_each = 8};

	ok(run_for(&often, 10 * SECOND, 300) >= 99 && often.session_share == 0, "no session polls where every eighth commit meets another");
	ok(run_for(&seldom, 10 * SECOND, 300) >= 99 && seldom.session_share >= 99, "but a commit of somebody else now and then does no harm");
	ok(run_for(&few, 10 * SECOND, 300) >= 99 && few.session_share == 0, "the worker polls for sixteen");
	ok(run_for(&crowd, 10 * SECOND, 300) == 0 && crowd.session_share == 0, "nobody does where there are often more");
}

/* Of a minute, how much does polling lose, in per cent? */
static int
loss_of(Load *load)
{
	uint64_t	before_us = load->lost_us;

	(void) run_for(load, 60 * SECOND, 400);
	return (int) (100 * (int64_t) (load->lost_us - before_us) / (60 * SECOND));
}

static void
polling_rests_where_processors_are_short(void)
{
	Load		crowded = {.now_us = SECOND, .loses_each = 4, .loses_us = 3 * MS};
	Load		quota = {.now_us = SECOND, .loses_each = 60, .loses_us = 75 * MS};
	Load		disturbed = {.now_us = SECOND, .loses_each = 100, .loses_us = 2 * MS};
	Load		stalled = {.now_us = SECOND, .loses_each = 10000, .loses_us = 50 * MS};

	ok(loss_of(&crowded) < 1, "beside programs that always compute less than a hundredth of the time is lost");
	ok(loss_of(&quota) < 2, "and less than two under a quota");
	crowded.loses_each = 0;
	(void) run_for(&crowded, 7 * SECOND, 400);
	ok(run_for(&crowded, SECOND, 400) == 100, "polling is back within seconds when they have ended");
	ok(run_for(&disturbed, 60 * SECOND, 400) >= 99, "short work of others does not end it");
	ok(run_for(&stalled, 60 * SECOND, 400) >= 95, "and a standstill now and then only for a moment");
}

int
main(void)
{
	a_lone_fast_client_is_polled_for();
	commits_that_overlap_leave_it_to_the_worker();
	polling_rests_where_processors_are_short();
	return tap_done();
}
