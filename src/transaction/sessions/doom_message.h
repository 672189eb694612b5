/*
 * doom_message.h
 *	  What a client is told whose transaction stood in the way of an agreed entry: 40001, and why.  Process: client backend.
 */
#ifndef QUORUM_DOOM_MESSAGE_H
#define QUORUM_DOOM_MESSAGE_H

#include "postgres.h"

#include "ipc/doomed.h"

/* Why, for the DETAIL; with the key only if the client may see it, which is known until the transaction ends. */
#define DOOM_DETAIL_LENGTH (DOOMED_KEY_LENGTH + 3 * NAMEDATALEN + 200)
extern void doom_message_describe(const DoomedTransaction *doomed, char detail[DOOM_DETAIL_LENGTH]);

/* Code, detail and hint of an error, for ereport(). */
extern int	doom_message_put(const char *detail);

/* Before each statement: sees to it that its error has the right code even if errors are not logged. */
extern void doom_message_watch_statement(void);

/*
 * Looks at each message of any level that this session raises.  It is put at the outer end of the stack of error contexts, so whoever is in there now may leave it as ever.  An error, and
 * the end of a statement, empty the stack: from doom_message_watch() on it is put there again before the server reads the next command, which may fail while it is parsed.
 */
typedef struct MessageWatch
{
	ErrorContextCallback context;
	bool		(*is_over) (void);	/* then it is not put there again */
	MemoryContextCallback next_command;
	bool		awaits_next_command;
} MessageWatch;

extern void doom_message_watch(MessageWatch *watch);

/* The transaction was aborted for it: puts it into the list of the last conflicts. */
extern void doom_message_note_conflict(const DoomedTransaction *doomed);

#endif							/* QUORUM_DOOM_MESSAGE_H */
