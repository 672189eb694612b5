/*
 * socket_handover.h
 *	  How a stream backend gives the socket of its connection to the consensus worker.
 *
 * Both are children of the postmaster, which makes a pair of local sockets before it forks them: what one writes there, with a descriptor beside it, the other
 * reads.  Process: postmaster, stream backends, consensus worker.
 */
#ifndef QUORUM_SOCKET_HANDOVER_H
#define QUORUM_SOCKET_HANDOVER_H

#include "postgres.h"

/* Which stream a socket is of: its slot in StreamSlots, and that slot's generation. */
typedef struct HandedSocket
{
	int			slot;
	uint64		generation;
	pgsocket	socket;			/* taken: PGINVALID_SOCKET if the worker may open no more files */
} HandedSocket;

/* ---- postmaster ---- */

/* Before there are children.  Without the pair, which may fail, all streams go through their backends. */
extern void socket_handover_init(void);

/* ---- stream backends ---- */

/* False: it can't be handed over now. */
extern bool socket_handover_give(const HandedSocket *given);

/* ---- consensus worker ---- */

/* Readable if there is one to be taken; PGINVALID_SOCKET: there never will be. */
extern pgsocket socket_handover_descriptor(void);

/* False: there is none.  The socket is the caller's, who closes it. */
extern bool socket_handover_take(HandedSocket *taken);

/* Closes those that were meant for an earlier worker; the postmaster does so too, when all processes have ended. */
extern void socket_handover_drop(void);

#endif							/* QUORUM_SOCKET_HANDOVER_H */
