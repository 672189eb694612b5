/*
 * local_effects.h
 *	  What a transaction does beside its rows: calls that use sequences, logical messages, progress of a subscription.
 *
 * The quorum's journals make rows durable, so the local commit need not be flushed.  But after a crash the rows come back from there, and the last two would not.
 * Process: client backend, and the workers of subscriptions.
 */
#ifndef QUORUM_LOCAL_EFFECTS_H
#define QUORUM_LOCAL_EFFECTS_H

#include "postgres.h"

/* pg_logical_emit_message(): its symbols have other names in each release. */
#define EMIT_TEXT_MESSAGE 3577
#define EMIT_BINARY_MESSAGE 3578

/* Has its local commit to be flushed? */
extern bool local_effects_need_flushed_commit(void);

/* What it has called, for sequence_commit.c.  The server does not say for which sequence. */
#define SEQUENCE_CALL_NEXTVAL 1
#define SEQUENCE_CALL_SETVAL 2
#define SEQUENCE_CALL_ALTER 4
#define SEQUENCE_CALL_INSPECT 8 /* pg_sequence_last_value() */
#define SEQUENCE_CALL_UNKNOWN 16	/* a function that is not built in */
extern int	local_effects_sequence_calls(void);

/* Has it altered a schema or a role?  It may have renamed it. */
extern bool local_effects_change_names(void);

/* At the end of each transaction. */
extern void local_effects_forget(void);

#endif							/* QUORUM_LOCAL_EFFECTS_H */
