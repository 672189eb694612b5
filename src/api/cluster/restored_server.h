/*
 * restored_server.h
 *	  The start of a server whose data directory is a backup or a standby's.
 *
 * Process: each function says.
 */
#ifndef QUORUM_RESTORED_SERVER_H
#define QUORUM_RESTORED_SERVER_H

#include "postgres.h"

/* Postmaster, before recovery and before anything reads the node's identity. */
extern void restored_server_start(void);

/*
 * Client backend, during a join: was the library loaded for this database before recovery
 * ended?  Answers true only once.
 */
extern bool restored_server_was_guarded(void);

#endif							/* QUORUM_RESTORED_SERVER_H */
