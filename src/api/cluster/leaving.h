/*
 * leaving.h
 *	  The first half of a rejoin.  Process: client backend.
 */
#ifndef QUORUM_LEAVING_H
#define QUORUM_LEAVING_H

#include "postgres.h"

/*
 * Leaves the cluster as with force, if there is anything to leave, and records that the server is
 * rejoining (base/node/former_member.h).  The caller must commit before it joins.
 */
extern void leave_to_rejoin(void);

#endif							/* QUORUM_LEAVING_H */
