/*
 * local_effects.h
 *	  Effects of a transaction other than row changes: sequence calls, logical decoding messages and
 *	  the progress of a subscription.
 *
 * The quorum's journals make rows durable, so the local commit normally need not be flushed.  But
 * crash recovery from the journal would not restore the messages or the progress.  Runs in client
 * backends and subscription workers.
 */
#ifndef QUORUM_LOCAL_EFFECTS_H
#define QUORUM_LOCAL_EFFECTS_H

#include "postgres.h"

#include "access/xact.h"

/* OIDs of pg_logical_emit_message(), whose macro names differ between PostgreSQL releases. */
#define EMIT_TEXT_MESSAGE 3577
#define EMIT_BINARY_MESSAGE 3578

/* Must the transaction's local commit be flushed? */
extern bool local_effects_need_flushed_commit(void);

/* Has it called pg_logical_emit_message()? */
extern bool local_effects_send_messages(void);

/* The kinds of calls made, for sequence_commit.c.  PostgreSQL does not report the sequence. */
#define SEQUENCE_CALL_NEXTVAL 1
#define SEQUENCE_CALL_SETVAL 2
#define SEQUENCE_CALL_ALTER 4
#define SEQUENCE_CALL_INSPECT 8 /* may lock it without moving it, as pg_sequence_last_value() does */
#define SEQUENCE_CALL_UNKNOWN 16	/* a function that is not built in */
extern int	local_effects_sequence_calls(void);

/* Has the transaction renamed one, even in a subtransaction that was rolled back? */
extern bool local_effects_rename_role(void);
extern bool local_effects_rename_schema(void);

/* At the end of each transaction. */
extern void local_effects_forget(void);

/* Called by hooks.c. */
extern void local_effects_subxact(SubXactEvent event, SubTransactionId id, SubTransactionId parent_id);

#endif							/* QUORUM_LOCAL_EFFECTS_H */
