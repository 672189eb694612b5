/*
 * claims.h
 *	  Exchanges claims of rows with the leader; see claims.c.
 */
#ifndef QUORUM_CLAIMS_H
#define QUORUM_CLAIMS_H

#include "postgres.h"

/* Call in each iteration, before the links are flushed.  leader_id is 0 if there is no leader. */
extern void claims_run(uint32 leader_id);

/* Returns false if the frame is malformed. */
extern bool claims_take_frame(uint32 node_id, const uint8 *frame, size_t length);

#endif							/* QUORUM_CLAIMS_H */
