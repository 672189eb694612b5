/*
 * link_report.h
 *	  The state of this node's link to another member, as shown in quorum.nodes.  Each change of
 *	  state is also logged.
 */
#ifndef QUORUM_LINK_REPORT_H
#define QUORUM_LINK_REPORT_H

#include "postgres.h"

#include "utils/timestamp.h"

#define LINK_ERROR_BYTES 512

typedef enum LinkState
{
	LINK_NONE = 0,				/* this node itself, or the worker is not running */
	LINK_CONNECTING,			/* the first attempt is in progress */
	LINK_UP,
	LINK_DOWN,					/* retried continually */

	/* The other server refuses this node, which needs an administrator; retried occasionally. */
	LINK_REFUSED
} LinkState;

typedef struct LinkReport
{
	LinkState	state;
	bool		is_ordinary;	/* UP: uses an ordinary connection slot, not a walsender's */

	/* DOWN: the server responds, but its node is stopped; `error` has its reason. */
	bool		node_has_stopped;

	TimestampTz since;			/* when this state began */
	char		error[LINK_ERROR_BYTES];	/* why the last attempt or the link failed, or empty */
} LinkReport;

#endif							/* QUORUM_LINK_REPORT_H */
