/*
 * inbound_socket.h
 *	  A peer's connection that the consensus worker reads itself: frames come as CopyData messages of PostgreSQL's protocol.
 *	  Process: consensus worker.
 */
#ifndef QUORUM_INBOUND_SOCKET_H
#define QUORUM_INBOUND_SOCKET_H

#include "postgres.h"

#include "consensus/transport/transport.h"

#define MESSAGE_HEAD_BYTES 5	/* type, and the length, which counts itself */

typedef struct InboundSocket
{
	pgsocket	socket;			/* PGINVALID_SOCKET: there is none */
	bool		is_readable;	/* or may be; whoever waits for the socket says so */
	uint32		ended_by;		/* see stream_segment.h; 0: it goes on */
	MemoryContext context;		/* of the buffer */
	char	   *buffer;			/* NULL until something is read */
	size_t		capacity;
	size_t		begin;			/* what is not taken yet: from here … */
	size_t		end;			/* … to here */
	uint8		unsent[MESSAGE_HEAD_BYTES + TRANSPORT_ANSWER_BYTES];	/* the rest of an answer that the socket has taken in part */
	size_t		unsent_length;
} InboundSocket;

typedef enum InboundResult
{
	INBOUND_NOTHING,			/* now */
	INBOUND_FRAME,
	INBOUND_SETTLED,			/* a message that is of no further interest; there may be more */
	INBOUND_OVER
} InboundResult;

/* The socket is this module's from now on. */
extern void inbound_socket_open(InboundSocket *stream, pgsocket socket, MemoryContext context);
extern void inbound_socket_close(InboundSocket *stream);

/* Takes the next message.  A frame is valid until the next call; those that transport_answer_hook answers are answered here. */
extern InboundResult inbound_socket_next(InboundSocket *stream, uint32 node_id, uint8 **frame, Size *length);

#endif							/* QUORUM_INBOUND_SOCKET_H */
