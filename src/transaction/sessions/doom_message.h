/*
 * doom_message.h
 *	  The error (SQLSTATE 40001) for a client whose transaction was aborted because it blocked
 *	  apply.  Runs in client backends.
 */
#ifndef QUORUM_DOOM_MESSAGE_H
#define QUORUM_DOOM_MESSAGE_H

#include "postgres.h"

#include "ipc/proposals/abort_marks.h"

/*
 * Formats the reason for DETAIL.  It includes the key only if the client may see it, which is known
 * only until the transaction ends.
 */
#define ABORT_DETAIL_LENGTH (ABORT_MARK_KEY_LENGTH + 3 * NAMEDATALEN + 200)
extern void doom_message_describe(const AbortMark *mark, char detail[ABORT_DETAIL_LENGTH]);

/* Sets the SQLSTATE, detail and hint, inside ereport(). */
extern int	doom_message_put(const char *detail);

/* Call before each statement, so that its error gets the right SQLSTATE even if it is not logged. */
extern void doom_message_watch_statement(void);

/*
 * An error context callback that sees every message of this session, at any level.  It goes at the
 * outermost end of the context stack, so the current entries can be popped as usual.  An error or
 * the end of a statement empties the stack.  After doom_message_watch(), the callback is
 * reinstalled before the server reads the next command, which may already fail in the parser.
 */
typedef struct MessageWatch
{
	ErrorContextCallback context;
	bool		(*is_over) (void);	/* if true, the callback is not reinstalled */
	MemoryContextCallback next_command;
	bool		awaits_next_command;
} MessageWatch;

extern void doom_message_watch(MessageWatch *watch);

/* Records the aborted transaction in the list of recent conflicts. */
extern void doom_message_note_conflict(const AbortMark *mark);

#endif							/* QUORUM_DOOM_MESSAGE_H */
