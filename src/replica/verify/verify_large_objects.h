/*
 * verify_large_objects.h
 *	  Compares the large objects of two nodes: contents, owners, privileges, comments and labels.
 *
 * Process: client backend.  It works whether or not large objects are replicated.
 */
#ifndef QUORUM_VERIFY_LARGE_OBJECTS_H
#define QUORUM_VERIFY_LARGE_OBJECTS_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "base/catalog/table_checksum.h"
#include "base/node/shmem.h"
#include "base/util/wait.h"
#include "transaction/remote/peer_query.h"

typedef struct LargeObjectSet
{
	uint64		count;
	List	   *examples;		/* the first few OIDs */
} LargeObjectSet;

typedef struct LargeObjectComparison
{
	LargeObjectSet only_here;
	LargeObjectSet only_there;
	LargeObjectSet different;
	TableSum	correction;		/* this node's sum plus this is the peer's */
} LargeObjectComparison;

/* Leaves the peer's quorum.read_consistency at 'local'. */
extern LargeObjectComparison large_objects_compare(PeerConnection *peer);

/* For messages: "large objects 1, 2 and 7 more".  The set must not be empty. */
extern char *large_objects_describe(const LargeObjectSet *set);

/*
 * For quorum.verify(): fills in a result for each data node that could be compared, and returns
 * their number.  Differences are reported as warnings.
 */
extern int	large_objects_verify(const NodeStatus *status, Deadline deadline, NodeCheck *checks);

#endif							/* QUORUM_VERIFY_LARGE_OBJECTS_H */
