/*
 * link_report.h
 *	  What this node tells of its link to another member: in quorum.nodes, and by a line in the server log whenever the state changes.
 */
#ifndef QUORUM_LINK_REPORT_H
#define QUORUM_LINK_REPORT_H

#include "postgres.h"

#include "utils/timestamp.h"

#define LINK_ERROR_BYTES 512

typedef enum LinkState
{
	LINK_NONE = 0,				/* to this node itself, or the worker does not run */
	LINK_CONNECTING,			/* the first attempt is under way */
	LINK_UP,
	LINK_DOWN,					/* tried again and again */
	LINK_REFUSED				/* the other server does not let this node in, and somebody has to see to that; tried now and then */
} LinkState;

typedef struct LinkReport
{
	LinkState	state;
	bool		is_ordinary;	/* UP: it has taken an ordinary connection slot, not a walsender's */
	bool		node_has_stopped;	/* DOWN: the server answers, but its node takes no part, and `error` is what it says of that */
	TimestampTz since;			/* the state is this */
	char		error[LINK_ERROR_BYTES];	/* of the last attempt, or what ended the link; empty: none */
} LinkReport;

#endif							/* QUORUM_LINK_REPORT_H */
