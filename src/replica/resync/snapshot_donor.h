/*
 * snapshot_donor.h
 *	  Chooses the node to copy the tables from, and connects to it.
 *
 * Process: the apply worker; snapshot_connect() also in the workers that help it.
 */
#ifndef QUORUM_SNAPSHOT_DONOR_H
#define QUORUM_SNAPSHOT_DONOR_H

#include "postgres.h"

#include "base/node/shmem.h"
#include "replica/resync/snapshot.h"
#include "transaction/remote/peer_query.h"

typedef struct Donor
{
	uint32		node_id;
	char		node_name[NAMEDATALEN];
	char		conninfo[QUORUM_MAX_CONNINFO];
	char		database[NAMEDATALEN];	/* its name on the donor; empty for the home database */
} Donor;

/* Prefers a follower.  Returns false if no other member can be a donor. */
extern bool snapshot_donor_choose(Donor *donor, const SnapshotDemand *demand);

/* After each attempt; 0 stands for success.  If the donor may be at fault, the next one is tried. */
extern void snapshot_donor_note_outcome(int sqlerrcode);

/* A connection with the session settings that a copy needs. */
extern PeerConnection *snapshot_connect(const Donor *donor);

#endif							/* QUORUM_SNAPSHOT_DONOR_H */
