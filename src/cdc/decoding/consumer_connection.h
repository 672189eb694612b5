/*
 * consumer_connection.h
 *	  The parts of the replication protocol that an output plugin does not see.
 */
#ifndef QUORUM_CONSUMER_CONNECTION_H
#define QUORUM_CONSUMER_CONNECTION_H

#include "postgres.h"

#include "access/xact.h"
#include "replication/logical.h"

struct Port;

/* In the authentication hook. */
extern void consumer_note_login(const struct Port *port, int status);

/*
 * In startup_cb of a cluster slot.  From now on an error counts as a failure of this node, and sends
 * the consumer to its next host.
 */
extern void consumer_begin_stream(LogicalDecodingContext *ctx);

/* All entries up to the position have been sent, or the consumer had them before. */
extern void consumer_set_position(XLogRecPtr position);

/* Before each data message is sent, with the two positions in its header. */
extern void consumer_note_message(XLogRecPtr start, XLogRecPtr wal_end);

/* Do keepalives withhold the position, because of the last message? */
extern bool consumer_is_held(void);

/* Called by hooks.c at the events of each transaction. */
extern void consumer_xact(XactEvent event);

#endif							/* QUORUM_CONSUMER_CONNECTION_H */
