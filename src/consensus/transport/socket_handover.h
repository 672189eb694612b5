/*
 * socket_handover.h
 *	  Passes the socket of a stream backend's connection to the consensus worker.
 *
 * Both are children of the postmaster, which creates a Unix socket pair before it forks them.  The
 * backend sends the descriptor over that pair with SCM_RIGHTS.
 *
 * Process: postmaster, stream backends, consensus worker.
 */
#ifndef QUORUM_SOCKET_HANDOVER_H
#define QUORUM_SOCKET_HANDOVER_H

#include "postgres.h"

/* A socket and its stream, identified by a slot in StreamSlots and that slot's generation. */
typedef struct HandedSocket
{
	int			slot;
	uint64		generation;
	pgsocket	socket;			/* arrives as PGINVALID_SOCKET if the worker is out of descriptors */
} HandedSocket;

/* ---- postmaster ---- */

/* Call before forking children.  If the pair cannot be created, backends relay all streams. */
extern void socket_handover_init(void);

/* ---- stream backends ---- */

/* Returns false if the socket cannot be passed now. */
extern bool socket_handover_give(const HandedSocket *given);

/* ---- consensus worker ---- */

/* Readable when a socket is waiting.  PGINVALID_SOCKET if there is no socket pair. */
extern pgsocket socket_handover_descriptor(void);

/* Returns false if no socket is waiting.  Otherwise the caller must close the socket. */
extern bool socket_handover_take(HandedSocket *taken);

/*
 * Closes the sockets meant for an earlier worker.  The postmaster also calls this after all
 * processes have exited.
 */
extern void socket_handover_drop(void);

#endif							/* QUORUM_SOCKET_HANDOVER_H */
