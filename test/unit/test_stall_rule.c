/*
 * test_stall_rule.c
 *	  A node whose commits hang or crawl is stalled, and only a node that is much faster may succeed it.
 */
#include "consensus/stall_rule.h"
#include "tap.h"

#define STEP_MS 50
#define TIMEOUT_MS 4000
#define HANGS INT32_MAX
#define NO_CLIENTS 0

static StallWatch watch;
static StallFacts facts;
static bool probes_fail;
static int	probe_count;
static bool was_proven;

static void
begin(bool leads)
{
	watch = (StallWatch) {0};
	facts = (StallFacts) {.now_ms = 1000000, .timeout_ms = TIMEOUT_MS, .leads = leads};
	probes_fail = false;
}

/* Returns the time after which the node was first stalled, or -1. */
static int64_t
run(int64_t duration_ms, int64_t probe_ms, int64_t commit_interval_ms)
{
	int64_t		stalled_after_ms = -1;

	probe_count = 0;
	was_proven = false;
	for (int64_t ms = STEP_MS; ms <= duration_ms; ms += STEP_MS)
	{
		facts.now_ms += STEP_MS;
		facts.has_committed = commit_interval_ms != NO_CLIENTS && ms % commit_interval_ms == 0;
		facts.probe = facts.now_ms - watch.probe_began_ms < probe_ms ? PROBE_WAITING :
			probes_fail ? PROBE_FAILED : PROBE_PASSED;
		probe_count += stall_rule_step(&watch, &facts);
		was_proven |= watch.is_proven;
		if (watch.is_stalled && stalled_after_ms < 0)
			stalled_after_ms = ms;
	}
	return stalled_after_ms;
}

static void
test_probes(void)
{
	begin(true);
	ok(run(60000, 10, NO_CLIENTS) < 0 && probe_count == 30, "an idle leader probes every other second");
	ok(run(60000, 10, 500) < 0 && probe_count <= 1, "commits of clients replace the probes");
	facts.timeout_ms = 0;
	ok(run(60000, HANGS, NO_CLIENTS) < 0 && probe_count == 0, "a timeout of 0 turns them off");
	begin(false);
	ok(run(60000, 10, NO_CLIENTS) < 0 && probe_count == 0, "a follower does not probe unasked");
}

static void
test_stalls(void)
{
	begin(true);
	run(10000, 10, 100);
	ok(run(10000, HANGS, NO_CLIENTS) == TIMEOUT_MS + 1000, "a hang is a stall after the timeout and a second");
	facts.leads = false;
	ok(run(10000, HANGS, NO_CLIENTS) > 0 && watch.is_stalled, "it outlasts the leadership");
	run(200, 10, NO_CLIENTS);
	ok(!watch.is_stalled, "and ends with the first prompt probe");

	begin(true);
	probes_fail = true;
	ok(run(TIMEOUT_MS + 100, 10, NO_CLIENTS) > 0, "probes that fail are a stall too");

	begin(true);
	ok(run(20000, 4000, 3000) > 0, "so is a commit every three seconds");
	ok(run(60000, 4000, 3000) == STEP_MS && watch.is_stalled, "which stays one");
	begin(true);
	ok(run(600000, 3000, 1500) < 0, "but not commits that are more frequent");
	begin(true);
	ok(run(600000, 1800, NO_CLIENTS) < 0, "nor probes of under two seconds");
	begin(true);
	ok(run(600000, HANGS, 1500) < 0, "nor a probe that hangs while clients commit");

	begin(true);
	run(1500, HANGS, NO_CLIENTS);
	facts.now_ms += 60000;
	ok(run(500, HANGS, NO_CLIENTS) < 0, "the time in which the node was suspended does not count");
}

static void
test_proof(void)
{
	begin(false);
	facts.is_asked = true;
	run(1000, 10, NO_CLIENTS);
	ok(!was_proven, "one or two prompt probes prove nothing");
	run(1000, 10, NO_CLIENTS);
	ok(watch.is_proven, "a follower that is asked proves itself within two seconds");
	facts.is_asked = false;
	run(STEP_MS, 10, NO_CLIENTS);
	ok(!watch.is_proven, "the proof is not kept for the next time");

	facts.is_asked = true;
	run(60000, PROBE_PROMPT_MS + STEP_MS, 100);
	ok(!was_proven, "a slow follower is no successor, whatever its clients do");
	run(5000, 10, NO_CLIENTS);
	ok(!was_proven, "nor is one that has only just recovered");
	run(2000, 10, NO_CLIENTS);
	ok(watch.is_proven, "until it has been prompt for a while");
	probes_fail = true;
	run(1000, 10, NO_CLIENTS);
	ok(!watch.is_proven, "a probe that fails ends the proof");
}

int
main(void)
{
	test_probes();
	test_stalls();
	test_proof();
	return tap_done();
}
