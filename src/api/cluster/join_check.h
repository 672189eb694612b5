/*
 * join_check.h
 *	  Can this node join that cluster?  Process: a client backend of the joining instance.
 */
#ifndef QUORUM_JOIN_CHECK_H
#define QUORUM_JOIN_CHECK_H

#include "postgres.h"

#include "ipc/rows_to_keep.h"
#include "transaction/remote/peer_query.h"

/*
 * ERROR, with what is to be done, if this node could not take part, or would hold other values than the cluster.  Notes in *rows which tables here have rows that are
 * to be kept.  Neither side is changed.  True: the database is known to be a physical copy from the cluster's current generation.
 */
extern bool check_before_join(PeerConnection *leader, bool keep_rows, RowsToKeep *rows);
extern void check_before_witness(PeerConnection *leader);

/* For a data node that gets no log snapshot: ERROR if its copy would overflow the lock table. */
extern void check_locks_for_copy(PeerConnection *leader, const RowsToKeep *rows);

#endif							/* QUORUM_JOIN_CHECK_H */
