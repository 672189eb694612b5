/*
 * inbound.h
 *	  The worker's end of the streams that come in, one per peer: a queue that the peer's stream backend fills (peer_stream.c), or its socket.
 *	  Process: consensus worker.
 */
#ifndef QUORUM_INBOUND_H
#define QUORUM_INBOUND_H

#include "postgres.h"

#include "storage/latch.h"

#include "base/util/shared_area.h"

/* The stream backend of a peer publishes its DSM segment here, and the worker attaches to it. */
typedef struct StreamSlot
{
	uint32		node_id;		/* of the sender; 0: free */
	int			version;		/* of its handshake */
	uint32		dsm_handle;		/* 0: none */
	uint64		generation;		/* grows with each new stream; an older backend then leaves */
	int			backend_pid;
} StreamSlot;

/* QUORUM_MAX_MEMBERS slots in shared memory, under QuorumShmem->lock. */
extern StreamSlot *StreamSlots;

extern const SharedArea inbound_area;

/* Sends away every stream backend that served an earlier worker of this instance: its half-read queue cannot be taken over. */
extern void inbound_init(void);

/* Takes up streams that were published since the last call, lets go of those that were replaced; tells the sender of each new one. */
extern void inbound_adopt(void (*arrived) (uint32 node_id, int version));

/*
 * The caller waits for the sockets of the streams, too.  They are to be added to a new set whenever they have changed; the event's user_data of each that is
 * readable is to be given back.
 */
extern bool inbound_sockets_changed(void);
extern void inbound_add_sockets(WaitEventSet *set);
extern void inbound_note_readable(void *user_data);

/*
 * Hands over what has arrived, a bounded amount per stream and call.  Returns true if more may be waiting, so that the caller
 * must not sleep.  `frame` may call inbound_reject.
 */
extern bool inbound_drain(void (*frame) (uint32 node_id, const uint8 *bytes, size_t length));

/* Ends the stream from that node; its backend closes the connection.  Nothing of it is delivered any more. */
extern void inbound_reject(uint32 node_id);

extern void inbound_shutdown(void);

#endif							/* QUORUM_INBOUND_H */
