/*
 * test_poll_rule.c
 *	  A client that commits alone and fast is polled for.  Nobody else is, and nobody on a machine that has no processor to spare.
 */
#include "consensus/poll_rule.h"
#include "tap.h"

#define MS INT64_C(1000)
#define SECOND (1000 * MS)

typedef struct Load
{
	PollRule	rule;
	int64_t		now_us;
	int64_t		until_us;
	uint64_t	lost_us;
	int64_t		commits;
	int			overlaps_each;	/* every so many commits one meets another; 0: none does */
	int			loses_each;		/* every so many commits a process that polls … */
	int64_t		loses_us;		/* … has no processor for so long */
} Load;

/* Commits follow each other at that distance.  How many of them are polled for, in per cent? */
static int
run_for(Load *load, int64_t duration_us, int64_t distance_us)
{
	int64_t		end_us = load->now_us + duration_us;
	int64_t		before = load->commits;
	int64_t		polled = 0;

	while (load->now_us < end_us)
	{
		bool		is_alone = load->overlaps_each == 0 || load->commits % load->overlaps_each != 0;

		load->until_us = poll_rule_run(&load->rule, load->now_us, is_alone, load->lost_us);
		polled += load->until_us > load->now_us;
		if (load->until_us > load->now_us && load->loses_each != 0 && load->commits % load->loses_each == 0)
		{
			load->lost_us += (uint64_t) load->loses_us;
			load->now_us += load->loses_us;
		}
		load->commits++;
		load->now_us += distance_us;
	}
	return (int) (100 * polled / (load->commits > before ? load->commits - before : 1));
}

static void
a_lone_fast_client_is_polled_for(void)
{
	Load		load = {.now_us = SECOND};

	ok(run_for(&load, 4 * MS, 400) == 0, "a few commits are not polled for");
	(void) run_for(&load, 10 * MS, 400);
	ok(run_for(&load, 10 * SECOND, 400) == 100, "many that follow each other closely are");
	ok(load.until_us <= load.now_us + MS, "for no longer than a millisecond after the last");
	load.now_us += SECOND;
	ok(run_for(&load, 4 * MS, 400) == 100, "one pause changes nothing");
	ok(run_for(&load, SECOND, 3 * MS) <= 3, "if they come more slowly it ends soon");
	ok(run_for(&load, 10 * SECOND, 3 * MS) == 0, "and for good");
}

static void
commits_that_overlap_are_not(void)
{
	Load		often = {.now_us = SECOND, .overlaps_each = 8};
	Load		seldom = {.now_us = SECOND, .overlaps_each = 500};

	ok(run_for(&often, 10 * SECOND, 300) == 0, "nobody polls where every eighth commit meets another");
	ok(run_for(&seldom, 10 * SECOND, 300) >= 99, "but a commit of somebody else now and then does no harm");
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
	commits_that_overlap_are_not();
	polling_rests_where_processors_are_short();
	return tap_done();
}
