/*
 * leader_term.c
 *	  The shared memory of leader_term.h.
 */
#include "postgres.h"

#include <signal.h>

#include "miscadmin.h"
#include "storage/shmem.h"

#include "base/node/member_config.h"
#include "base/node/shmem.h"
#include "base/util/monotonic_clock.h"
#include "ipc/proposals/leader_term.h"

LeaderTerm *LeaderTermShmem = NULL;

static Size
shared_size(void)
{
	return add_size(offsetof(LeaderTerm, sessions), mul_size(MaxBackends + 1, sizeof(TermSession)));
}

static void
initialize_shared(void)
{
	pg_atomic_write_u32(&LeaderTermShmem->writes, LEADER_TERM_WRITES_UNKNOWN);
	ConditionVariableInit(&LeaderTermShmem->changed);
}

const SharedArea leader_term_area = {
	.name = "pg_quorum office",
	.pointer = &LeaderTermShmem,
	.get_size = shared_size,
	.initialize = initialize_shared
};

void
leader_term_unmark_sessions(void)
{
	for (int i = 0; i <= MaxBackends; i++)
		pg_atomic_write_u32(&LeaderTermShmem->sessions[i].outdated_pid, 0);
}

void
leader_term_forget(void)
{
	leader_term_unmark_sessions();
	pg_atomic_write_u32(&LeaderTermShmem->writes, LEADER_TERM_WRITES_UNKNOWN);
	pg_atomic_write_u64(&LeaderTermShmem->held_index, NO_LEADER_TERM);
	pg_atomic_write_u64(&LeaderTermShmem->opened_index, NO_LEADER_TERM);
	pg_atomic_write_u64(&LeaderTermShmem->ordered_since, 0);
	ConditionVariableBroadcast(&LeaderTermShmem->changed);
}

bool
leader_term_is_elsewhere(void)
{
	return pg_atomic_read_u32(&LeaderTermShmem->writes) == WRITES_LEADER &&
		pg_atomic_read_u64(&LeaderTermShmem->held_index) == NO_LEADER_TERM;
}

uint64
leader_term_now_ms(void)
{
	return (uint64) monotonic_us() / 1000;
}

void
leader_term_end_session(TermSession *session, int pid)
{
	/* kill() would take 0 for the whole process group. */
	Assert(pid > 0);
	pg_atomic_write_u32(&session->may_write, 0);
	pg_atomic_write_u32(&session->pid, 0);
	(void) kill(pid, SIGTERM);
}

void
leader_term_end_other_writers(void)
{
	for (int i = 0; i <= MaxBackends; i++)
	{
		TermSession *session = &LeaderTermShmem->sessions[i];
		int			pid = (int) pg_atomic_read_u32(&session->pid);

		if (pid != 0 && pid != MyProcPid && pg_atomic_read_u32(&session->may_write) != 0)
			leader_term_end_session(session, pid);
	}
}

void
leader_term_admit_sessions(void)
{
	for (int i = 0; i <= MaxBackends; i++)
		if (pg_atomic_read_u32(&LeaderTermShmem->sessions[i].pid) != 0)
			pg_atomic_write_u32(&LeaderTermShmem->sessions[i].may_write, 1);
}

void
leader_term_invalidate(uint64 term)
{
	/* A transaction of an earlier term must not end the current one. */
	if (term != NO_LEADER_TERM && pg_atomic_compare_exchange_u64(&LeaderTermShmem->held_index, &term, NO_LEADER_TERM))
		shmem_wake_consensus();
}
