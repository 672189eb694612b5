/*
 * test_successor_rule.c
 *	  The most up-to-date node leads, and the preference never keeps a cluster without a leader.
 */
#include "consensus/successor_rule.h"
#include "tap.h"

#define TIMEOUT_MS 400
#define OLD_LEADER 1
#define OTHER 3

static Successor others[2];
static Succession now;
static CampaignHold hold;

/* This node lags by 3 s, and the other follower is current.  The leader was heard a moment ago. */
static void
begin(void)
{
	others[0] = (Successor) {OTHER, true, 200, 0, 1000, 0};
	others[1] = (Successor) {OLD_LEADER, true, 200, 0, 1000, 0};
	now = (Succession) {1000, TIMEOUT_MS, 100, 3000, others, 2, 0, false};
	(void) successor_rule_holds_back(&hold, &now, OLD_LEADER);
}

static bool
holds_back_after(int64_t ms)
{
	now.now_ms += ms;
	return successor_rule_holds_back(&hold, &now, 0);
}

static void
test_election(void)
{
	begin();
	ok(!successor_rule_holds_back(&hold, &now, OLD_LEADER), "a lagging node can be named in a switchover");
	ok(holds_back_after(10), "it leaves an election to a node that is current");
	ok(holds_back_after(SUCCESSOR_HOLD_ELECTIONS * TIMEOUT_MS - 1) && !holds_back_after(1),
	   "for three election timeouts");
	ok(!holds_back_after(60000), "and not again");
	(void) successor_rule_holds_back(&hold, &now, OTHER);
	others[1].heard_ms = now.now_ms;
	ok(holds_back_after(10), "until there has been a leader");

	begin();
	others[0].is_healthy = false;
	ok(!holds_back_after(10), "it waits neither for a failed node nor for the dead leader");
	others[1].heard_ms = now.now_ms + 5;
	ok(holds_back_after(10), "but for a former leader that is alive");

	begin();
	now.lag_ms = SUCCESSOR_LAG_MS - 1;
	ok(!holds_back_after(10), "a little lag is no reason to wait");

	begin();
	others[0].lag_ms = now.lag_ms - 100;
	ok(!holds_back_after(10), "nor is a node that lags almost as much");

	begin();
	others[0].applied_index = now.applied_index;
	ok(!holds_back_after(10), "the node that has applied most never waits, whatever the lags say");
}

static void
test_switchover(void)
{
	begin();
	ok(successor_rule_target(&now) == 0, "if all are current, the core chooses the target");
	others[0] = (Successor) {OTHER, true, 199, 3000, 1000, 0};
	ok(successor_rule_target(&now) == others[1].node_id, "a lagging node is passed over");
	others[1].is_healthy = false;
	ok(successor_rule_target(&now) == OTHER, "but preferred to a failed one");
	others[0].is_healthy = false;
	ok(successor_rule_target(&now) == 0, "if all have failed, any will do");
}

static uint32_t
passes_on_after(TermStart *start, int64_t ms)
{
	now.now_ms += ms;
	return successor_rule_pass_on(start, &now, 200);
}

static void
test_passing_on(void)
{
	TermStart	start = {0};

	begin();
	now.other_count = 1;
	ok(passes_on_after(&start, 0) == 0 && passes_on_after(&start, SUCCESSOR_TIMEOUT_MS - 1) == 0,
	   "a new leader gets time to catch up");
	ok(passes_on_after(&start, 1) == OTHER, "then it passes the role on");
	ok(passes_on_after(&start, 2 * SUCCESSOR_TIMEOUT_MS - 1) == 0 && passes_on_after(&start, 1) == OTHER,
	   "if that fails, it waits twice as long");
	others[0].applied_index = 199;
	ok(passes_on_after(&start, 60000) == 0, "not to a node that could not take writes either");
	others[0].applied_index = 200;
	ok(passes_on_after(&start, 1) == OTHER, "but as soon as one could");

	start = (TermStart) {0};
	now.election_timeout_ms = 10000;
	ok(passes_on_after(&start, 0) == 0 && passes_on_after(&start, 19999) == 0 &&
	   passes_on_after(&start, 1) == OTHER, "a long election timeout gives it more time");
}

static void
test_problems(void)
{
	begin();
	now.lag_ms = 0;
	now.rank = 1;
	ok(holds_back_after(10), "a node with a problem leaves the election to one without");
	ok(!holds_back_after(SUCCESSOR_HOLD_ELECTIONS * TIMEOUT_MS), "but never prevents it");

	begin();
	now.lag_ms = 0;
	now.rank = others[0].rank = 1;
	ok(!holds_back_after(10), "nodes with as many problems do not wait for each other");
	others[0] = (Successor) {OTHER, true, 50, 3000, 1000, 0};
	ok(!holds_back_after(10), "a lesser problem is no reason to wait for a lagging node");
	now.cannot_serve = true;
	ok(holds_back_after(10), "but a full disk is");

	begin();
	others[0] = (Successor) {OTHER, true, 201, 0, 1000, 1};
	ok(successor_rule_target(&now) == others[1].node_id, "a switchover avoids a node with a problem");
	others[1].lag_ms = 3000;
	ok(successor_rule_target(&now) == OTHER, "unless the others lag");
}

static uint32_t
retreats_after(Retreat *retreat, int64_t ms)
{
	now.now_ms += ms;
	return successor_rule_retreat(retreat, &now);
}

static void
test_retreat(void)
{
	Retreat		retreat = {0};

	begin();
	now.other_count = 1;
	now.rank = 3;
	ok(retreats_after(&retreat, 0) == 0, "a leader with lesser problems stays");
	now.cannot_serve = true;
	others[0].is_healthy = false;
	ok(retreats_after(&retreat, 0) == 0, "so does one that cannot serve, if no other node can");
	others[0].is_healthy = true;
	others[0].lag_ms = SUCCESSOR_LAG_MS;
	ok(retreats_after(&retreat, 0) == 0, "or if that node lags");
	others[0].lag_ms = 0;
	ok(retreats_after(&retreat, 0) == OTHER, "it switches over as soon as one can");
	ok(retreats_after(&retreat, RETREAT_FIRST_PAUSE_MS - 1) == 0 && retreats_after(&retreat, 1) == OTHER &&
	   retreats_after(&retreat, 2 * RETREAT_FIRST_PAUSE_MS - 1) == 0 && retreats_after(&retreat, 1) == OTHER,
	   "but ever less often");
	ok(retreats_after(&retreat, 3 * RETREAT_LONGEST_PAUSE_MS) == OTHER &&
	   retreats_after(&retreat, RETREAT_FIRST_PAUSE_MS) == OTHER, "until it has been well for long");
}

int
main(void)
{
	test_election();
	test_switchover();
	test_passing_on();
	test_problems();
	test_retreat();
	return tap_done();
}
