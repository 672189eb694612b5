/*
 * inbound_socket.h
 *	  A peer's connection that the consensus worker reads directly.  Frames arrive as CopyData
 *	  messages of PostgreSQL's protocol.
 *
 * Process: consensus worker.
 */
#ifndef QUORUM_INBOUND_SOCKET_H
#define QUORUM_INBOUND_SOCKET_H

#include "postgres.h"

#include "consensus/transport/transport.h"

#define MESSAGE_HEAD_BYTES 5	/* the type byte and the length, which includes itself */

typedef struct InboundSocket
{
	pgsocket	socket;			/* PGINVALID_SOCKET if closed */
	bool		is_readable;	/* may have data; set by the code that waits on the socket */
	uint32		ended_by;		/* see stream_segment.h; 0 while the stream is open */
	MemoryContext context;		/* of the buffer */
	char	   *buffer;			/* NULL until something is read */
	size_t		capacity;
	size_t		begin;			/* start of the unconsumed bytes */
	size_t		end;			/* end of the unconsumed bytes */

	/* The remainder of a partly sent reply. */
	uint8		unsent[MESSAGE_HEAD_BYTES + TRANSPORT_ANSWER_BYTES];

	size_t		unsent_length;
} InboundSocket;

typedef enum InboundResult
{
	INBOUND_NOTHING,			/* no complete message yet */
	INBOUND_FRAME,
	INBOUND_SETTLED,			/* a message was handled here; more may follow */
	INBOUND_OVER
} InboundResult;

/* Takes ownership of the socket. */
extern void inbound_socket_open(InboundSocket *stream, pgsocket socket, MemoryContext context);
extern void inbound_socket_close(InboundSocket *stream);

/*
 * Consumes the next message.  A returned frame is valid until the next call.  Frames that
 * transport_answer_hook replies to are handled here.
 */
extern InboundResult inbound_socket_next(InboundSocket *stream, uint32 node_id, uint8 **frame, Size *length);

#endif							/* QUORUM_INBOUND_SOCKET_H */
