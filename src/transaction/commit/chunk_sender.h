/*
 * chunk_sender.h
 *	  Sends the changes of a large transaction in chunks, before its final entry is proposed.  Runs
 *	  in client backends.
 */
#ifndef QUORUM_CHUNK_SENDER_H
#define QUORUM_CHUNK_SENDER_H

#include "postgres.h"

#include "log/entries/writeset.h"

/*
 * Before COMMIT: sends chunks of the first `settled_bytes` of change_store.h, if enough of them are
 * unsent, and waits until they are chosen.  Trouble with the log is no error here: the chunks are
 * canceled, and left to chunks_send().
 */
extern bool chunks_are_due(uint64 settled_bytes);
extern void chunks_send_early(uint64 settled_bytes);

/* Call before each statement.  Cancels early chunks that hold back too much of the log. */
extern void chunks_cancel_if_too_old(void);

/* After chunks_send(): did the first of the chunks leave before COMMIT? */
extern bool chunks_began_early(void);

/* Has the transaction taken so long here that it should not delay the log on a replica? */
extern bool chunks_are_long_work(void);

/* Call often while waiting after chunks_send().  Tells the other nodes that the transaction is alive. */
extern void chunks_keep_alive(void);

/*
 * Sends the rest of the stream of write_set_read(), waits until all chunks are chosen, and fills
 * *last with the references that the final entry needs.  Can be interrupted: nothing is decided yet,
 * so any error means that the transaction did not commit.
 *
 * If a request is to follow, an only chunk may be left in flight, with 0 for its index.  The caller
 * sends the request behind it, and then calls chunks_await().
 */
extern void chunks_send(WriteSetHeader *last, bool request_follows);
extern void chunks_await(WriteSetHeader *last);

/* After chunks_send(): sends a request for confirmation, and waits in the same way. */
extern void chunks_send_request(const char *payload, Size length);

/* Call during waits before the final entry.  Ends the session if its client has disconnected. */
extern void chunks_check_client(void);

/* Call when the final entry has taken effect. */
extern void chunks_committed(void);

/*
 * Call at the end of a transaction that did not commit.  Abandons the chunks in flight, and tells
 * the other nodes that no more will follow.
 */
extern void chunks_abandon(void);

#endif							/* QUORUM_CHUNK_SENDER_H */
