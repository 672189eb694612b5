/*
 * join_adoption.h
 *	  Keeps a joining node from replaying the log across an adoption (schema/dump/adoption.h).
 *
 * Process: client backend of the joining instance.
 */
#ifndef QUORUM_JOIN_ADOPTION_H
#define QUORUM_JOIN_ADOPTION_H

#include "postgres.h"

#include "ipc/rows_to_keep.h"
#include "transaction/remote/peer_query.h"

/* Before the checks of a join.  The leader's last adoption comes after this log index; 0: none. */
extern uint64 adoption_index_of(PeerConnection *leader);

/* After them.  Makes the node begin with a logical copy if its tables are not past that index. */
extern void copy_past_adoption(PeerConnection *leader, uint64 adoption_index, RowsToKeep *rows);

/* After the admission.  40001 if the checks have missed an adoption, so that they are repeated. */
extern void refuse_new_adoption(PeerConnection *leader, uint64 adoption_index);

#endif							/* QUORUM_JOIN_ADOPTION_H */
