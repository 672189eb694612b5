/*
 * pieces.h
 *	  Sends what a large transaction has changed, in pieces, before its last entry is proposed.  Process: client backend.
 */
#ifndef QUORUM_PIECES_H
#define QUORUM_PIECES_H

#include "postgres.h"

#include "log/entries/writeset.h"

/*
 * Sends all of write_set_read() and waits until it is chosen; *last says what the last entry has to name.  Interruptible: nothing is decided yet, so every error
 * is a plain one, and "not committed" is true.
 */
extern void pieces_send(WriteSetHeader *last);

/* After pieces_send(): sends a request for confirmation, and waits in the same way. */
extern void pieces_send_request(const char *payload, Size length);

/* For waits before the last entry: ends the session if its client has gone. */
extern void pieces_check_client(void);

/* The last entry took effect. */
extern void pieces_committed(void);

/* At the end of a transaction that did not commit: lets go of what is under way, and tells the others that no more comes. */
extern void pieces_give_up(void);

#endif							/* QUORUM_PIECES_H */
