/*
 * missed_ddl.h
 *	  What a rejoin needs of another node's history of marked tables.  snapshot_internal.h has the rest.
 */
#ifndef QUORUM_MISSED_DDL_H
#define QUORUM_MISSED_DDL_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "transaction/remote/peer_query.h"

/* The OIDs of this node's marked tables that a DROP TABLE in the peer's history names.  Needs the peer role. */
extern List *missed_ddl_dropped_tables(PeerConnection *peer);

#endif							/* QUORUM_MISSED_DDL_H */
