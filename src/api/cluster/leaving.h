/*
 * leaving.h
 *	  The first half of a rejoin, or of a replacement.  Process: client backend.
 */
#ifndef QUORUM_LEAVING_H
#define QUORUM_LEAVING_H

#include "postgres.h"

/*
 * Leaves the cluster as with force, if there is anything to leave, and records that the server is
 * rejoining (base/node/former_member.h).  The caller must commit before it joins.
 */
extern void leave_to_rejoin(void);

/*
 * Gives up only the identity and the journal.  The tables stay marked and keep their position, so the
 * server is then like a promoted standby.
 */
extern void leave_as_physical_copy(bool keeps_journal);

#endif							/* QUORUM_LEAVING_H */
