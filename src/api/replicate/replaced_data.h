/*
 * replaced_data.h
 *	  What quorum.replicate_database() would destroy on the other nodes.
 *
 * The call replaces their large objects, and the rows of their extensions' tables, with this node's.
 * After a failover under version 1.1 another node may hold the only copy of some.  Nothing is ever
 * merged, because the same OID or key can stand for different data on two nodes.  Each node sets
 * its own aside (schema/dump/own_data.h).
 *
 * Process: client backend.
 */
#ifndef QUORUM_REPLACED_DATA_H
#define QUORUM_REPLACED_DATA_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* The OIDs of the extensions' tables whose rows the call sends. */
extern List *replaced_data_tables(void);

/*
 * Raises an error if another node has a large object or such a row that this node lacks, or has with
 * other contents, or if a node cannot be reached.  With must_be_current, a node that lags is waited for.
 */
extern void replaced_data_check(bool must_be_current);

#endif							/* QUORUM_REPLACED_DATA_H */
