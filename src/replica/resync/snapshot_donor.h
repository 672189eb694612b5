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

/* Prefers a follower, unless it lags.  Returns false if no other member can be a donor now. */
extern bool snapshot_donor_choose(Donor *donor, const SnapshotDemand *demand);

/* After that has returned false: the text for last_error if a donor only has to catch up, or else NULL. */
extern const char *snapshot_donor_awaited(void);

/* The tables that this node copies must be at least at this log index. */
extern uint64 snapshot_donor_least_index(void);

/* After each attempt; 0 stands for success.  If the donor may be at fault, the next one is tried. */
extern void snapshot_donor_note_outcome(int sqlerrcode);

/* A connection with the session settings that a copy needs. */
extern PeerConnection *snapshot_connect(const Donor *donor);

#endif							/* QUORUM_SNAPSHOT_DONOR_H */
