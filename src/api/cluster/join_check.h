/*
 * join_check.h
 *	  Checks whether this node can join a cluster.  Runs in a client backend of the joining server.
 */
#ifndef QUORUM_JOIN_CHECK_H
#define QUORUM_JOIN_CHECK_H

#include "postgres.h"

#include "ipc/apply/rows_to_keep.h"
#include "transaction/remote/peer_query.h"

/*
 * Raises an error, with a hint, if this node could not take part or would store different values
 * than the cluster.  Records in *rows which local tables have rows to keep.  Changes neither side.
 * Returns true if the database is known to be a physical copy from the cluster's current
 * generation.
 */
extern bool check_before_join(PeerConnection *leader, bool overwrite, RowsToKeep *rows);
extern void check_before_witness(PeerConnection *leader);

/* Sends the questions of these checks to the leader at once; see peer_send_ahead(). */
extern void check_before_join_ahead(PeerConnection *leader);

/* For a data node, once it is known whether it is a physical copy that catches up from the log. */
extern void check_types_before_join(PeerConnection *leader, bool replays_log, bool copies_labels);

/* For a data node that gets no log snapshot: ERROR if its copy would overflow the lock table. */
extern void check_locks_for_copy(PeerConnection *leader, const RowsToKeep *rows);

#endif							/* QUORUM_JOIN_CHECK_H */
