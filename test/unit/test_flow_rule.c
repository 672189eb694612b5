/*
 * test_flow_rule.c
 *	  Flow control on simulated time: clients, the queue, the rule, and replicas of given speeds.
 */
#include <string.h>

#include "consensus/flow_rule.h"
#include "ipc/flow/flow_queue.h"
#include "tap.h"

#define CLIENTS 16
#define REPLICAS 2
#define COMMIT_MS 8				/* so the clients alone commit 2,000 times a second */
#define FULL_RATE (CLIENTS * 1000 / COMMIT_MS)
#define FAST 100000
#define HISTORY_MS 1024

typedef struct Client
{
	int			bytes;			/* 0: idle */
	bool		waits;
	FlowTicket	ticket;
	int64_t		since_ms;
	int64_t		next_ms;
} Client;

typedef struct Replica
{
	double		speed;			/* entries a second */
	bool		is_down;
	bool		is_blocked;
	bool		retries;		/* it fails in the middle of an entry, again and again */
	int			batch_entries;	/* it commits so many at a time, while it is behind */
	double		applied;
	FlowReplica seen;
} Replica;

typedef struct World
{
	int64_t		now_ms;
	int			max_lag_ms;
	int			round_trip_ms;
	int			foreign_per_ms; /* entries of other writers */
	uint64_t	chosen;
	uint64_t	chosen_before[HISTORY_MS];	/* a ring, by time */
	FlowLog		log;
	FlowQueue	queue;
	int			limiting;
	FlowLimit	limit;
	Client		clients[CLIENTS];
	Replica		replicas[REPLICAS];
} World;

/* Of one run. */
typedef struct Figures
{
	int			lowest_rate;	/* commits in one second */
	int			highest_rate;
	int64_t		longest_wait_ms;	/* of the first client */
	double		most_work_s;	/* that the best replica had before it */
} Figures;

static World world;
static int32_t chosen_ms[1 << 20];	/* by index */
static int32_t chosen_bytes[1 << 20];

static void
set_clients(int count, int bytes)
{
	for (int i = 0; i < CLIENTS; i++)
		world.clients[i].bytes = i < count ? bytes : 0;
}

static void
begin(double first_speed, double second_speed)
{
	memset(&world, 0, sizeof(world));
	world.max_lag_ms = 1000;
	world.replicas[0].speed = first_speed;
	world.replicas[1].speed = second_speed;
	set_clients(CLIENTS, 100);
}

static void
choose(int bytes, bool is_own)
{
	chosen_ms[++world.chosen] = (int32_t) world.now_ms;
	chosen_bytes[world.chosen] = bytes;
	flow_log_add(&world.log, bytes, is_own);
}

static bool
commits(Client *client)
{
	if (client->bytes == 0 || world.now_ms < client->next_ms)
		return false;
	if (!client->waits)
	{
		client->ticket = (uint64_t) client->bytes < world.limit.least_bytes ? (FlowTicket) {0} :
			flow_queue_enter(&world.queue, world.now_ms * 1000, client->bytes + FLOW_ENTRY_COST);
		client->since_ms = world.now_ms;
	}
	client->waits = flow_queue_wait_us(&world.queue, world.now_ms * 1000, client->ticket) > 0;
	if (client->waits)
		return false;
	choose(client->bytes, true);
	client->next_ms = world.now_ms + COMMIT_MS;
	return true;
}

static void
report_batch(const Replica *replica, FlowReport *report)
{
	uint64_t	current = (uint64_t) replica->applied + 1;
	double		part = replica->retries ? (double) (world.now_ms % 2000) / 4000 :
		replica->applied - (double) (current - 1);

	if (replica->batch_entries > 0)
		report->applied_index -= report->applied_index % replica->batch_entries;
	for (uint64_t index = report->applied_index + 1; index < current; index++)
		report->batch_work += chosen_bytes[index] + FLOW_ENTRY_COST;
	report->batch_work += FLOW_ENTRY_COST + (uint64_t) (part * chosen_bytes[current]);
	report->entry_bytes = chosen_bytes[current];
}

/* The replica runs one round trip late, which is how the writer sees it. */
static void
apply_and_report(Replica *replica)
{
	int64_t		then_ms = world.now_ms - world.round_trip_ms;
	uint64_t	has = then_ms < 0 ? 0 : world.chosen_before[then_ms % HISTORY_MS];
	FlowReport	report = {.said_ms = world.now_ms, .round_trip_ms = world.round_trip_ms};

	if (replica->is_down)
	{
		memset(&replica->seen, 0, sizeof(replica->seen));
		return;
	}
	replica->applied += replica->is_blocked || replica->retries ? 0 : replica->speed / 1000;
	if (replica->applied > (double) has)
		replica->applied = (double) has;
	if (world.now_ms % 200 != 0)
		return;
	report.applied_index = (uint64_t) replica->applied;
	if (report.applied_index < has)
		report_batch(replica, &report);
	report.lag_ms = report.applied_index < has ? then_ms - chosen_ms[report.applied_index + 1] : 0;
	report.is_blocked = replica->is_blocked;
	flow_replica_note(&replica->seen, &world.log, &report);
}

static void
control(void)
{
	const FlowReplica *seen[REPLICAS];

	flow_log_mark(&world.log, world.chosen, world.now_ms);
	for (int i = 0; i < REPLICAS; i++)
		seen[i] = &world.replicas[i].seen;
	world.limit = flow_rule_limit(&world.log, seen, REPLICAS, world.max_lag_ms, &world.limiting);
	flow_queue_set_rate(&world.queue, world.now_ms * 1000, world.limit.rate);
}

static double
least_work_s(void)
{
	double		least = 1e9;

	for (int i = 0; i < REPLICAS; i++)
	{
		const Replica *replica = &world.replicas[i];

		if (!replica->is_down && replica->speed > 0 &&
			((double) world.chosen - replica->applied) / replica->speed < least)
			least = ((double) world.chosen - replica->applied) / replica->speed;
	}
	return least;
}

static Figures
run(int seconds)
{
	Figures		figures = {.lowest_rate = FAST};

	for (int second = 0; second < seconds; second++)
	{
		int			rate = 0;

		for (int ms = 0; ms < 1000; ms++, world.now_ms++)
		{
			if (world.now_ms % 50 == 0)
				control();
			world.chosen_before[world.now_ms % HISTORY_MS] = world.chosen;
			for (int i = 0; i < REPLICAS; i++)
				apply_and_report(&world.replicas[i]);
			for (int i = 0; i < world.foreign_per_ms; i++)
				choose(100, false);
			for (int i = 0; i < CLIENTS; i++)
				rate += commits(&world.clients[i]);
			if (world.clients[0].waits && world.now_ms - world.clients[0].since_ms > figures.longest_wait_ms)
				figures.longest_wait_ms = world.now_ms - world.clients[0].since_ms;
			if (least_work_s() > figures.most_work_s)
				figures.most_work_s = least_work_s();
		}
		figures.lowest_rate = rate < figures.lowest_rate ? rate : figures.lowest_rate;
		figures.highest_rate = rate > figures.highest_rate ? rate : figures.highest_rate;
	}
	return figures;
}

static bool
runs_freely(int seconds)
{
	return run(seconds).lowest_rate == FULL_RATE;
}

static void
test_slow_replicas(void)
{
	Figures		figures;

	begin(300, 500);
	world.max_lag_ms = 0;
	ok(runs_freely(10) && least_work_s() > 25, "without flow control, 10 s of load leave 30 s of work");

	begin(300, 500);
	ok(run(5).lowest_rate >= 240, "with it, throughput never falls under half the best replica's speed");
	figures = run(100);
	ok(figures.most_work_s < 1, "the best replica stays within max_apply_lag");
	ok(figures.lowest_rate >= 475 && figures.highest_rate <= 525, "throughput is steady at its speed");
	ok(figures.longest_wait_ms < 100, "no commit waits long");
	ok(world.limiting == 1, "that replica is named as the cause");
	ok(world.replicas[1].seen.backlog_s > 0.4 && world.replicas[1].seen.backlog_s < 0.6,
	   "its backlog is half of max_apply_lag");

	world.replicas[1].speed = FAST;
	run(2);
	ok(runs_freely(5) && world.queue.rate == 0, "the limit ends soon after its cause");

	begin(300, 500);
	world.max_lag_ms = 20000;
	ok(runs_freely(1), "a high max_apply_lag lets a burst through");
	ok(run(30).most_work_s < 20, "and is kept as well");

	begin(300, 500);
	world.max_lag_ms = 100;
	run(10);
	figures = run(30);
	ok(figures.most_work_s < 0.6 && figures.lowest_rate > 300, "a very low one does not oscillate");

	begin(3, 3);
	set_clients(1, 10000);
	run(120);
	set_clients(CLIENTS, 10000);
	figures = run(60);
	ok(figures.most_work_s < 2 && figures.longest_wait_ms < FLOW_LONGEST_WAIT_MS,
	   "entries slower than a report are paced too");
}

static void
test_sudden_burst(void)
{
	begin(20, 20);
	set_clients(CLIENTS, 1000);
	ok(run(2).most_work_s > 30, "a writer that is 100 times as fast leaves half a minute of work at once");
	run(58);
	ok(least_work_s() < 1, "which is gone within a minute");
}

static void
test_streamed_transactions(void)
{
	FlowReplica one = {.last = {.applied_index = 9, .lag_ms = 600}};
	FlowReplica other = one;
	const FlowReplica *both[] = {&one, &other};
	int			best = 0;

	ok(flow_rule_streams_lag(both, 2, 1000, 10), "streams lag while all replicas lack the last one");
	ok(!flow_rule_streams_lag(both, 2, 0, 10), "but not with flow control off");
	ok(!flow_rule_streams_lag(both, 0, 1000, 10), "nor without a replica that could take over");
	other.last.lag_ms = 400;
	ok(!flow_rule_streams_lag(both, 2, 1000, 10), "nor if one lags only a little");
	other.last = (FlowReport) {.applied_index = 10, .lag_ms = 600};
	ok(!flow_rule_streams_lag(both, 2, 1000, 10), "nor if one has applied the last one");

	ok(flow_rule_best_index(both, 2, 1000, &best) == 10 && best == 1, "a stream waits for the best replica");
	other.last.streamed_index = 5;
	ok(flow_rule_best_index(both, 2, 1000, &best) == 9, "pieces that it has only passed over do not count");
	one.last.streamed_index = 12;
	ok(flow_rule_best_index(both, 2, 1000, &best) == 9, "nor pieces beyond its applied index");
	ok(flow_rule_best_index(both, 0, 1000, &best) == UINT64_MAX &&
	   flow_rule_best_index(both, 2, 0, &best) == UINT64_MAX,
	   "nothing is waited for without a replica, or with flow control off");
}

static void
test_one_good_replica(void)
{
	Figures		figures;

	begin(100, FAST);
	ok(runs_freely(20), "one slow replica slows nobody");
	world.replicas[1].is_blocked = true;
	ok(runs_freely(2), "not even while the good one waits 2 s for a lock");
	world.replicas[1].is_blocked = false;
	ok(runs_freely(5), "nor afterwards");

	world.replicas[1].is_down = true;
	run(1);
	figures = run(5);
	ok(figures.lowest_rate >= 10 && figures.highest_rate <= 20 && world.limiting == 0,
	   "while the good one is down, the slow one catches up");
	world.replicas[0].speed = 0;
	run(4);
	ok(runs_freely(5), "a replica that freezes sets no limit after 3 s");

	begin(0, FAST);
	ok(runs_freely(10), "one frozen replica slows nobody");

	begin(500, 300);
	world.replicas[1].is_down = true;
	run(20);
	world.replicas[1].is_down = false;
	ok(run(10).most_work_s < 1, "a replica that returns far behind does not lift the limit");
}

static void
set_speeds(double speed)
{
	world.replicas[0].speed = world.replicas[1].speed = speed;
}

static void
test_ordinary_work(void)
{
	bool		is_free = true;

	for (int seconds = 1; seconds <= 6; seconds++)
	{
		begin(20000, 20000);
		run(2);
		set_speeds(0);
		is_free &= runs_freely(seconds);
		set_speeds(20000);
		is_free &= runs_freely(5);
	}
	ok(is_free, "long DDL or one huge transaction on all replicas delays no commit");

	begin(FAST, FAST);
	run(2);
	set_speeds(0);
	run(1);
	world.replicas[0].applied++;
	world.replicas[1].applied++;
	ok(runs_freely(5), "nor does a single step between two pauses");

	begin(FAST, FAST);
	run(2);
	is_free = true;
	world.replicas[0].is_blocked = world.replicas[1].is_blocked = true;
	for (int i = 0; i < 10; i++)
	{
		is_free &= runs_freely(1);
		world.replicas[0].applied++;
		world.replicas[1].applied++;
	}
	ok(is_free, "nor do replicas that wait for one lock after another");

	begin(FAST, FAST);
	world.round_trip_ms = 800;
	ok(runs_freely(20), "distance is not mistaken for lag");
}

/* Returns the commits of that time. */
static uint64_t
run_and_count(int seconds, Figures *figures)
{
	uint64_t	before = world.chosen;

	*figures = run(seconds);
	return world.chosen - before;
}

/* The clients' first burst is left out: test_sudden_burst() has that. */
static void
settle(double speed, int clients, int bytes)
{
	begin(speed, speed);
	set_clients(0, 0);
	run(1);
	for (int i = 0; i < 20; i++)
		choose(bytes, true);
	run(3);
	set_clients(clients, bytes);
	run(200);
}

static void
test_costly_changes(void)
{
	Figures		figures;

	settle(4, 1, 30);
	ok(run_and_count(100, &figures) >= 360 && figures.most_work_s < 1.5,
	   "one client is held to four small commits a second");
	settle(4, CLIENTS, 30);
	ok(run_and_count(100, &figures) >= 360 && figures.most_work_s < 1.5, "and so are many together");
	set_speeds(FAST);
	run(4);
	ok(runs_freely(5), "cheap commits afterwards are not delayed");

	settle(4, CLIENTS, 30);
	set_speeds(0);
	run(4);
	ok(runs_freely(5), "replicas that get stuck at such a low limit lift it");

	settle(1, 4, 30);
	ok(run_and_count(100, &figures) >= 70 && figures.most_work_s < 3, "one commit a second is paced too");

	settle(0.2, CLIENTS, 50000);
	ok(run_and_count(200, &figures) >= 20 && figures.most_work_s < 11,
	   "entries of 5 s do not pile up, because the work within them counts");

	begin(100, 100);
	world.replicas[0].batch_entries = world.replicas[1].batch_entries = 1024;
	run(3);
	ok(run(5).highest_rate <= 100, "so does the work within a batch of 10 s");

	begin(0.05, 0.05);
	choose(5000, true);
	ok(runs_freely(15) && world.limit.rate > 0, "one costly statement does not delay small commits");

	begin(0.25, 0.25);
	set_clients(0, 0);
	choose(300, true);
	run(3);
	ok(world.limit.rate == 0, "one slow entry of an ordinary size sets no limit");
	choose(300, true);
	choose(300, true);
	run(4);
	ok(world.limit.rate > 0, "a second one does");

	begin(FAST, FAST);
	world.replicas[0].retries = world.replicas[1].retries = true;
	run(6);
	ok(runs_freely(20), "an entry that is retried is no progress");
}

static void
test_several_writers(void)
{
	Figures		figures;

	begin(1500, 1500);
	world.foreign_per_ms = 1;
	run(20);
	figures = run(20);
	ok(figures.most_work_s < 1 && figures.lowest_rate > 400, "a writer leaves other writers their share");
}

static void
test_queue(void)
{
	FlowQueue	queue = {0};
	FlowTicket	first;
	FlowTicket	second;
	FlowTicket	small;

	flow_queue_set_rate(&queue, 0, 1000);
	first = flow_queue_enter(&queue, 0, 1e9);
	second = flow_queue_enter(&queue, 0, 5000);
	small = flow_queue_enter(&queue, 0, 50);
	ok(flow_queue_wait_us(&queue, 0, first) == 0, "a lone commit does not wait, however large");
	ok(flow_queue_wait_us(&queue, 0, second) / 1000 == FLOW_LONGEST_WAIT_MS, "its debt is bounded");
	ok(flow_queue_wait_us(&queue, 0, small) == 0, "a small commit passes the large ones");
	small = flow_queue_enter(&queue, 0, 50);
	ok(flow_queue_wait_us(&queue, 99000, small) > 0 && flow_queue_wait_us(&queue, 101000, small) == 0,
	   "and gets half of the rate");
	ok(flow_queue_wait_us(&queue, 101000, flow_queue_enter(&queue, 101000, 5000)) / 1000 > FLOW_LONGEST_WAIT_MS,
	   "the debts of large commits add up");
	ok(flow_queue_wait_us(&queue, FLOW_RATE_LIFETIME_US + 1, second) == 0,
	   "a limit that is not renewed ends");
}

/* Returns after how many seconds a large commit passes, while the rate is renewed. */
static int
seconds_to_pass(FlowQueue *queue, double rate)
{
	FlowTicket	ticket = flow_queue_enter(queue, 0, 2e6);
	int			seconds = 0;

	while (seconds < 1000 && flow_queue_wait_us(queue, seconds * INT64_C(1000000), ticket) > 0)
		flow_queue_set_rate(queue, seconds++ * INT64_C(1000000), rate);
	return seconds;
}

static void
test_stale_debts(void)
{
	FlowQueue	queue = {0};

	flow_queue_set_rate(&queue, 0, 1e7);
	(void) flow_queue_enter(&queue, 0, 5e7);
	ok(seconds_to_pass(&queue, 1e4) <= 21, "a debt from a much higher rate does not stop large commits");

	queue = (FlowQueue) {0};
	flow_queue_set_rate(&queue, 0, 1e4);
	for (int i = 0; i < 50; i++)
		(void) flow_queue_enter(&queue, 0, 1e6);
	ok(seconds_to_pass(&queue, 1e4) <= 21, "nor do the debts of commits that were canceled");
}

int
main(void)
{
	test_slow_replicas();
	test_sudden_burst();
	test_streamed_transactions();
	test_one_good_replica();
	test_ordinary_work();
	test_costly_changes();
	test_several_writers();
	test_queue();
	test_stale_debts();
	return tap_done();
}
