/*
 * pieces.h
 *	  Sends the changes of a large transaction in chunks, before its final entry is proposed.  Runs
 *	  in client backends.
 */
#ifndef QUORUM_PIECES_H
#define QUORUM_PIECES_H

#include "postgres.h"

#include "log/entries/writeset.h"

/*
 * Before COMMIT: sends chunks of the first `settled_bytes` of change_store.h, if enough of them are
 * unsent, and waits until they are chosen.  Trouble with the log is no error here: the chunks are
 * canceled, and left to pieces_send().
 */
extern bool pieces_are_due(uint64 settled_bytes);
extern void pieces_send_early(uint64 settled_bytes);

/* Call before each statement.  Cancels early chunks that hold back too much of the log. */
extern void pieces_cancel_if_too_old(void);

/* Has the transaction taken so long here that it should not delay the log on a replica? */
extern bool pieces_are_long_work(void);

/*
 * Call often while waiting after pieces_send().  Tells the other nodes that the transaction is alive.
 * Returns false if the wait must end, because an older log format would soon drop the chunks.
 */
extern bool pieces_keep_alive(void);

/*
 * Sends the rest of the stream of write_set_read(), waits until all chunks are chosen, and fills
 * *last with the references that the final entry needs.  Can be interrupted: nothing is decided yet,
 * so any error means that the transaction did not commit.
 *
 * If a request is to follow, an only chunk may be left in flight, with 0 for its index.  The caller
 * sends the request behind it, and then calls pieces_await().
 */
extern void pieces_send(WriteSetHeader *last, bool request_follows);
extern void pieces_await(WriteSetHeader *last);

/* After pieces_send(): sends a request for confirmation, and waits in the same way. */
extern void pieces_send_request(const char *payload, Size length);

/* Call during waits before the final entry.  Ends the session if its client has disconnected. */
extern void pieces_check_client(void);

/* Call when the final entry has taken effect. */
extern void pieces_committed(void);

/*
 * Call at the end of a transaction that did not commit.  Abandons the chunks in flight, and tells
 * the other nodes that no more will follow.
 */
extern void pieces_give_up(void);

#endif							/* QUORUM_PIECES_H */
