/*
 * hold_log.c
 *	  quorum.hold_log() and quorum.release_log().
 *
 * Runs in client backends.  A hold is a change of the configuration, so any node passes the request
 * to the leader.  Repeating a request is harmless, which settles every unknown outcome.
 *
 * Locks: none.  The consensus worker makes each configuration from the one before.
 */
#include "postgres.h"

#include "fmgr.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"

#include "api/cluster/leadership.h"
#include "api/cluster/membership.h"
#include "base/catalog/instance.h"
#include "base/node/member_change.h"
#include "base/util/wait.h"
#include "ipc/proposals/turn.h"
#include "transaction/capture/capture.h"
#include "transaction/reads/read_barrier.h"
#include "transaction/remote/node_check.h"
#include "transaction/sessions/may_write.h"

#define LEADER_TIMEOUT_MS 30000
#define RETRY_MS 200
#define POSITION_TIMEOUT_MS 10000
#define POSITION_POLL_MS 10
#define LONGEST_HOLD_DAYS 365

PG_FUNCTION_INFO_V1(quorum_hold_log);
PG_FUNCTION_INFO_V1(quorum_release_log);
PG_FUNCTION_INFO_V1(quorum_request_log_hold);

/* A duration of 0 releases the hold. */
static MemberChange
make_change(const text *name, int64 duration_us)
{
	char	   *node_name = text_to_cstring(name);
	MemberChange change = {.kind = duration_us > 0 ? MEMBER_HOLD_LOG : MEMBER_RELEASE_LOG,
						   .hold_us = Min(duration_us, LONGEST_HOLD_DAYS * USECS_PER_DAY)};
	NodeIdentity identity;

	require_membership(&identity);
	check_node_name(node_name);
	strlcpy(change.node_name, node_name, sizeof(change.node_name));
	return change;
}

/* On the leader. */
static void
propose_change(const void *argument)
{
	const MemberChange *change = argument;

	require_leadership();
	gate_check_may_write();
	if (gate_propose_member_change(change) != 0 || change->kind == MEMBER_RELEASE_LOG)
		return;
	ereport(ERROR,
			(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
			 errmsg("cannot hold the log for more than %d nodes", MAX_LOG_HOLDS),
			 errhint("See quorum.log_holds, and call quorum.release_log().")));
}

/* Returns when this node has the change too. */
static void
carry_out(const MemberChange *change)
{
	char	   *sql = psprintf("SELECT quorum.request_log_hold($1, " INT64_FORMAT ")", change->hold_us);
	LeaderRequest request = {propose_change, change, sql, change->node_name};
	Deadline	deadline = deadline_in_ms(LEADER_TIMEOUT_MS);
	ErrorData  *why_not = NULL;
	uint64		read_index;

	gate_check_may_write();
	while (!leader_try_request(&request, &why_not))
	{
		if (deadline_has_passed(deadline))
			ReThrowError(why_not);
		wait_for_change(RETRY_MS, "the change may still take effect; see quorum.log_holds");
	}
	if (!read_wait_for_quorum(READ_CHOSEN, &read_index))
		gate_report_no_writes();
}

/*
 * A new cluster records its position a moment after its first commit.  A copy from before that joins
 * by comparing rows, which is slower but right, so this gives up without an error.
 *
 * In a replicated instance, a copy replays the log from the position of the home database, which
 * lags while other databases are written.  It must have reached the beginning of the hold.
 */
static void
wait_for_position(void)
{
	Deadline	deadline = deadline_in_ms(POSITION_TIMEOUT_MS);
	uint64		index = instance_is_replicated() ? turn_applied_index() : Min(turn_highest_committed(), 1);

	while (index > 0 && !turn_is_recorded(index) &&
		   wait_until(deadline, POSITION_POLL_MS, WAIT_QUORUM))
		;
}

Datum
quorum_hold_log(PG_FUNCTION_ARGS)
{
	const Interval *timeout = PG_GETARG_INTERVAL_P(1);
	double		days = (double) timeout->month * DAYS_PER_MONTH + timeout->day;
	double		duration_us = days * (double) USECS_PER_DAY + (double) timeout->time;
	MemberChange change;
	PublishedHolds published;
	const LogHold *hold;

	if (duration_us <= 0 || duration_us > (double) (LONGEST_HOLD_DAYS * USECS_PER_DAY))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("timeout must be positive, and at most %d days", LONGEST_HOLD_DAYS)));
	change = make_change(PG_GETARG_TEXT_PP(0), (int64) duration_us);
	carry_out(&change);
	wait_for_position();
	log_holds_get(&published);
	hold = log_holds_find(&published.holds, change.node_name);
	if (hold == NULL)
		PG_RETURN_NULL();		/* it has ended already */
	PG_RETURN_INT64((int64) hold->from_index);
}

Datum
quorum_release_log(PG_FUNCTION_ARGS)
{
	MemberChange change = make_change(PG_GETARG_TEXT_PP(0), 0);

	carry_out(&change);
	PG_RETURN_VOID();
}

Datum
quorum_request_log_hold(PG_FUNCTION_ARGS)
{
	MemberChange change = make_change(PG_GETARG_TEXT_PP(0), PG_GETARG_INT64(1));

	propose_change(&change);
	PG_RETURN_VOID();
}
