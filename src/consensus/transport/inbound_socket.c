/*
 * inbound_socket.c
 *	  See inbound_socket.h.
 *
 * Process: consensus worker.  Must never wait, or trust a length before it is checked.
 *
 * Invariants
 *	 1. buffer[begin .. end) holds the bytes read but not yet consumed, and starts at a message.
 *	 2. Before each read, the buffer has room for its first message, and for at least READ_BYTES.
 *	 3. No reply is sent while part of the previous one is unsent.
 *
 * Locks: none.
 */
#include "postgres.h"

#include <sys/socket.h>
#include <unistd.h>

#include "port/pg_bswap.h"
#include "storage/fd.h"
#include "utils/memutils.h"

#include "consensus/transport/inbound_socket.h"
#include "consensus/transport/stream_segment.h"

#define READ_BYTES ((size_t) 256 * 1024)
#define KEPT_BYTES ((size_t) 1024 * 1024)	/* a larger buffer is freed after its frame */
#define OTHER_MESSAGE_BYTES ((size_t) 10000)	/* limit for messages other than CopyData */

void
inbound_socket_open(InboundSocket *stream, pgsocket socket, MemoryContext context)
{
	ReserveExternalFD();
	memset(stream, 0, sizeof(*stream));
	stream->socket = socket;
	stream->context = context;
	stream->is_readable = true;
}

void
inbound_socket_close(InboundSocket *stream)
{
	(void) close(stream->socket);
	ReleaseExternalFD();
	if (stream->buffer != NULL)
		pfree(stream->buffer);
	stream->buffer = NULL;
	stream->socket = PGINVALID_SOCKET;
}

/* ---- replies ---- */

/* Returns the number of bytes sent.  A broken socket is detected by the next read. */
static size_t
send_now(const InboundSocket *stream, const uint8 *bytes, size_t length)
{
	ssize_t		sent = send(stream->socket, bytes, length, MSG_DONTWAIT | MSG_NOSIGNAL);

	return sent > 0 ? (size_t) sent : 0;
}

static void
send_rest(InboundSocket *stream)
{
	size_t		sent = send_now(stream, stream->unsent, stream->unsent_length);

	stream->unsent_length -= sent;
	memmove(stream->unsent, stream->unsent + sent, stream->unsent_length);
}

/*
 * Lets transport_answer_hook reply to a frame.  Returns false if the frame is for the worker.
 * While part of an earlier reply is unsent, the new one is dropped and the sender asks again.
 */
static bool
answer(InboundSocket *stream, uint32 node_id, const uint8 *frame, size_t length)
{
	uint8		message[sizeof(stream->unsent)];
	size_t		message_length;
	size_t		sent;
	uint32		word;

	if (transport_answer_hook == NULL)
		return false;
	message_length = transport_answer_hook(node_id, frame, length, message + MESSAGE_HEAD_BYTES,
										   TRANSPORT_ANSWER_BYTES);
	if (message_length == 0)
		return false;
	if (stream->unsent_length > 0)
		return true;
	word = pg_hton32((uint32) (message_length + sizeof(word)));
	message[0] = 'd';
	memcpy(message + 1, &word, sizeof(word));
	message_length += MESSAGE_HEAD_BYTES;
	sent = send_now(stream, message, message_length);
	stream->unsent_length = message_length - sent;
	memcpy(stream->unsent, message + sent, stream->unsent_length);
	return true;
}

/* ---- messages ---- */

/* Returns the length of the first message, including its type byte; 0 if not known yet. */
static size_t
message_length(const InboundSocket *stream)
{
	uint32		word;

	if (stream->end - stream->begin < MESSAGE_HEAD_BYTES)
		return 0;
	memcpy(&word, stream->buffer + stream->begin + 1, sizeof(word));
	return (size_t) pg_ntoh32(word) + 1;
}

/* Validates a message's header.  Returns the reason to end the stream, or 0 if it is valid. */
static uint32
find_fault(unsigned char type, size_t length)
{
	if (type == 'd')
		return length > MESSAGE_HEAD_BYTES &&
			length <= MESSAGE_HEAD_BYTES + TRANSPORT_MAX_FRAME_BYTES ? 0 : STREAM_ENDED_BY_LENGTH;
	if (type != 'c' && type != 'f' && type != 'H' && type != 'S' && type != 'X')
		return STREAM_ENDED_BY_MESSAGE + type;
	return length >= MESSAGE_HEAD_BYTES &&
		length <= MESSAGE_HEAD_BYTES + OTHER_MESSAGE_BYTES ? 0 : STREAM_ENDED_BY_LENGTH;
}

/* Moves the unconsumed bytes to the start of the buffer, and makes room for the whole message. */
static void
make_room(InboundSocket *stream, size_t length)
{
	size_t		kept = stream->end - stream->begin;
	size_t		capacity = Max(length, READ_BYTES);
	char	   *buffer = stream->buffer;

	if (stream->capacity < capacity || stream->capacity > Max(capacity, KEPT_BYTES))
	{
		buffer = MemoryContextAllocHuge(stream->context, capacity);
		stream->capacity = capacity;
	}
	if (kept > 0)
		memmove(buffer, stream->buffer + stream->begin, kept);
	if (stream->buffer != NULL && stream->buffer != buffer)
		pfree(stream->buffer);
	stream->buffer = buffer;
	stream->begin = 0;
	stream->end = kept;
}

static void
read_some(InboundSocket *stream)
{
	size_t		room = stream->capacity - stream->end;
	ssize_t		got;

	Assert(room > 0);			/* invariant 2; otherwise a result of 0 would not mean EOF */
	got = recv(stream->socket, stream->buffer + stream->end, room, MSG_DONTWAIT);
	if (got < 0 && errno == EINTR)
		return;
	if (got == 0 || (got < 0 && errno != EAGAIN && errno != EWOULDBLOCK))
		stream->ended_by = STREAM_ENDED_BY_PEER;
	/* A short read means that the socket is drained. */
	stream->is_readable = got == (ssize_t) room;
	stream->end += Max(got, 0);
}

/*
 * Returns true, and sets *length, if the buffer starts with a complete message.  Returns false if
 * there is none yet or the stream has ended.
 */
static bool
find_message(InboundSocket *stream, size_t *length)
{
	for (;;)
	{
		*length = message_length(stream);
		if (*length > 0 && stream->ended_by == 0)
			stream->ended_by = find_fault((unsigned char) stream->buffer[stream->begin], *length);
		if (stream->ended_by != 0)
			return false;
		if (*length > 0 && stream->end - stream->begin >= *length)
			return true;
		if (!stream->is_readable)
			return false;
		if (stream->unsent_length > 0)
			send_rest(stream);
		make_room(stream, *length);
		read_some(stream);
	}
}

/*
 * Returns the reason for the end of a stream after its last message.  If bytes beyond that message
 * were read, or a reply is half sent, the backend cannot resume the connection, so it ends too.
 */
static uint32
find_end(const InboundSocket *stream, unsigned char type)
{
	return stream->begin == stream->end && stream->unsent_length == 0 ?
		STREAM_ENDED_BY_MESSAGE + type : STREAM_ENDED_BY_PEER;
}

InboundResult
inbound_socket_next(InboundSocket *stream, uint32 node_id, uint8 **frame, Size *length)
{
	size_t		whole_length;
	unsigned char type;

	if (!find_message(stream, &whole_length))
		return stream->ended_by != 0 ? INBOUND_OVER : INBOUND_NOTHING;
	type = (unsigned char) stream->buffer[stream->begin];
	*frame = (uint8 *) stream->buffer + stream->begin + MESSAGE_HEAD_BYTES;
	*length = whole_length - MESSAGE_HEAD_BYTES;
	stream->begin += whole_length;
	if (type == 'd')
		return answer(stream, node_id, *frame, *length) ? INBOUND_SETTLED : INBOUND_FRAME;
	/* Flush and Sync: libpq sends a Sync after the CALL in the extended protocol. */
	if (type == 'H' || type == 'S')
		return INBOUND_SETTLED;
	stream->ended_by = find_end(stream, type);
	return INBOUND_OVER;
}
