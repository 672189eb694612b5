/*
 * stall_rule.c
 *	  See stall_rule.h.
 */
#include "consensus/stall_rule.h"

#define QUIET_MS 1000			/* a success is evidence for this long */
#define IDLE_INTERVAL_MS 2000	/* between the probes of a leader without commits */
#define LONGEST_STEP_MS 250		/* a process that was suspended has observed nothing */
#define PROBES_TO_PROVE 4

/*
 * After a slow probe, a node is no successor for about as long as it takes to detect a stall.  When
 * a common cause ends, the role thus does not go to the node that happens to recover first.
 */
#define SUSPECT_MS 6000

/* The balance may exceed the timeout, so that a crawling node stays stalled across its commits. */
#define EXCESS_MS (3 * QUIET_MS / 2)

static void
follow_probe(StallWatch *watch, const StallFacts *facts)
{
	bool		is_slow = facts->now_ms - watch->probe_began_ms > PROBE_PROMPT_MS;

	if (is_slow || facts->probe == PROBE_FAILED)
	{
		watch->prompt_probes = 0;
		watch->suspect_until_ms = facts->now_ms + SUSPECT_MS;
	}
	if (facts->probe == PROBE_WAITING)
		return;
	watch->is_probing = false;
	watch->probe_has_failed = facts->probe == PROBE_FAILED;
	if (watch->probe_has_failed)
		return;

	/* Beside commits of clients, a slow probe would make successes look twice as frequent. */
	if (!is_slow || !watch->probe_saw_commit)
		watch->success_ms = facts->now_ms;
	if (is_slow)
		return;
	watch->stalled_ms = 0;
	if (watch->prompt_probes < PROBES_TO_PROVE)
		watch->prompt_probes++;
}

static void
update_balance(StallWatch *watch, const StallFacts *facts, bool is_waiting)
{
	int64_t		passed_ms = facts->now_ms - watch->step_ms;

	if (passed_ms > LONGEST_STEP_MS)
		passed_ms = LONGEST_STEP_MS;
	watch->step_ms = facts->now_ms;
	watch->stalled_ms += is_waiting ? passed_ms : -passed_ms;
	if (watch->stalled_ms < 0)
		watch->stalled_ms = 0;
	if (watch->stalled_ms > facts->timeout_ms + EXCESS_MS)
		watch->stalled_ms = facts->timeout_ms + EXCESS_MS;
}

bool
stall_rule_step(StallWatch *watch, const StallFacts *facts)
{
	int64_t		since_probe_ms = facts->now_ms - watch->probe_began_ms;
	bool		is_quiet;
	bool		is_due;

	if (facts->has_committed)
	{
		watch->success_ms = facts->now_ms;
		watch->probe_saw_commit = true;
	}
	if (watch->is_probing)
		follow_probe(watch, facts);
	if (!facts->is_asked)
		watch->prompt_probes = 0;

	is_quiet = facts->now_ms - watch->success_ms >= QUIET_MS;
	update_balance(watch, facts, is_quiet && (watch->is_probing || watch->probe_has_failed));
	watch->is_stalled = facts->timeout_ms > 0 && watch->stalled_ms >= facts->timeout_ms;
	watch->is_proven = watch->prompt_probes == PROBES_TO_PROVE &&
		facts->now_ms >= watch->suspect_until_ms;

	/* A node that may be stalled probes on in any role, because only that can show that it has recovered. */
	if (facts->is_asked || watch->stalled_ms > 0 || watch->probe_has_failed)
		is_due = since_probe_ms >= PROBE_PROMPT_MS;
	else
		is_due = facts->leads && facts->timeout_ms > 0 && is_quiet && since_probe_ms >= IDLE_INTERVAL_MS;
	if (watch->is_probing || !is_due)
		return false;
	watch->is_probing = true;
	watch->probe_began_ms = facts->now_ms;
	watch->probe_saw_commit = false;
	return true;
}
