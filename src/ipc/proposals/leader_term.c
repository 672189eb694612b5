/*
 * office.c
 *	  The shared memory of office.h.
 */
#include "postgres.h"

#include <signal.h>

#include "miscadmin.h"
#include "storage/shmem.h"

#include "base/node/member_config.h"
#include "base/node/shmem.h"
#include "base/util/monotonic_clock.h"
#include "ipc/office.h"

Office	   *OfficeShmem = NULL;

static Size
shared_size(void)
{
	return add_size(offsetof(Office, sessions), mul_size(MaxBackends + 1, sizeof(OfficeSession)));
}

static void
initialize_shared(void)
{
	pg_atomic_write_u32(&OfficeShmem->writes, OFFICE_WRITES_UNKNOWN);
	ConditionVariableInit(&OfficeShmem->changed);
}

const SharedArea office_area = {
	.name = "pg_quorum office",
	.pointer = &OfficeShmem,
	.get_size = shared_size,
	.initialize = initialize_shared
};

void
office_unmark_sessions(void)
{
	for (int i = 0; i <= MaxBackends; i++)
		pg_atomic_write_u32(&OfficeShmem->sessions[i].outdated_pid, 0);
}

void
office_forget(void)
{
	office_unmark_sessions();
	pg_atomic_write_u32(&OfficeShmem->writes, OFFICE_WRITES_UNKNOWN);
	pg_atomic_write_u64(&OfficeShmem->held_index, OFFICE_NONE);
	pg_atomic_write_u64(&OfficeShmem->opened_index, OFFICE_NONE);
	pg_atomic_write_u64(&OfficeShmem->ordered_since, 0);
	ConditionVariableBroadcast(&OfficeShmem->changed);
}

bool
office_is_elsewhere(void)
{
	return pg_atomic_read_u32(&OfficeShmem->writes) == WRITES_LEADER &&
		pg_atomic_read_u64(&OfficeShmem->held_index) == OFFICE_NONE;
}

uint64
office_now_ms(void)
{
	return (uint64) monotonic_us() / 1000;
}

void
office_end_session(OfficeSession *session, int pid)
{
	pg_atomic_write_u32(&session->may_write, 0);
	pg_atomic_write_u32(&session->pid, 0);
	(void) kill(pid, SIGTERM);
}

void
office_end_other_writers(void)
{
	for (int i = 0; i <= MaxBackends; i++)
	{
		OfficeSession *session = &OfficeShmem->sessions[i];
		int			pid = (int) pg_atomic_read_u32(&session->pid);

		if (pid != 0 && pid != MyProcPid && pg_atomic_read_u32(&session->may_write) != 0)
			office_end_session(session, pid);
	}
}

void
office_admit_sessions(void)
{
	for (int i = 0; i <= MaxBackends; i++)
		if (pg_atomic_read_u32(&OfficeShmem->sessions[i].pid) != 0)
			pg_atomic_write_u32(&OfficeShmem->sessions[i].may_write, 1);
}

void
office_void(uint64 office)
{
	if (office != OFFICE_NONE && pg_atomic_compare_exchange_u64(&OfficeShmem->held_index, &office, OFFICE_NONE))
		shmem_wake_consensus();
}
