/*
 * postmaster_state.h
 *	  Tells a process of the server whether a shutdown has begun.
 */
#ifndef QUORUM_POSTMASTER_STATE_H
#define QUORUM_POSTMASTER_STATE_H

#include "postgres.h"

/* A smart shutdown counts too.  Reads a file, so do not call it in a tight loop. */
extern bool server_is_stopping(void);

#endif							/* QUORUM_POSTMASTER_STATE_H */
