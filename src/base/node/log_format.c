/*
 * log_format.c
 *	  The current log format, for all processes.  The consensus worker publishes it together with
 *	  the members (members.c).
 */
#include "postgres.h"

#include "base/node/log_format.h"
#include "base/node/shmem.h"

int
log_format_in_force(void)
{
	return *(volatile int *) &QuorumShmem->status.log_format;
}

void
report_node_not_started(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("this node has not started its part in the cluster yet"),
			 errhint("Try again in a moment; if it persists, see last_error in quorum.status and the server log.")));
}

bool
node_has_started(void)
{
	return log_format_in_force() != 0;
}

void
require_started_node(void)
{
	if (!node_has_started())
		report_node_not_started();
}
