/*
 * peer_role_guard.h
 *	  Refuses transactions that would lock the other nodes out.
 */
#ifndef QUORUM_PEER_ROLE_GUARD_H
#define QUORUM_PEER_ROLE_GUARD_H

#include "postgres.h"

#include "access/xact.h"

extern void peer_role_guard_xact(XactEvent event);

#endif							/* QUORUM_PEER_ROLE_GUARD_H */
