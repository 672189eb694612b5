/*
 * join_upgrade.h
 *	  Keeps out a server whose application would run migrations on the shared rows.  This is rule 4 of
 *	  schema/marked_tables/README.  Process: the client backend that joins or leaves.
 */
#ifndef QUORUM_JOIN_UPGRADE_H
#define QUORUM_JOIN_UPGRADE_H

#include "postgres.h"

#include "transaction/remote/peer_query.h"

/* Raises 55000 during a suspension, and if this server may have missed an upgrade. */
extern void check_upgrade_before_join(PeerConnection *leader);
extern void check_upgrade_ahead(PeerConnection *leader);	/* see peer_send_ahead() */

/* Before a server leaves: records which tables it has, so that it can return unless they are upgraded. */
extern void note_upgrades_before_leaving(void);

#endif							/* QUORUM_JOIN_UPGRADE_H */
