/*
 * held_tables.h
 *	  Locks tables here for a transaction of another node.  Process: a session of that node.
 */
#ifndef QUORUM_HELD_TABLES_H
#define QUORUM_HELD_TABLES_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* After a negative lock mode: also wait for the users of local relations that depend on the table. */
#define HOLD_WITH_DEPENDENTS "d"

/*
 * Keeps all but the apply worker from changing these tables (OIDs) until this session's transaction
 * ends.  timeout_ms is the origin's lock_timeout.  Returns false if this node has no apply worker.
 */
extern bool held_tables_block_writes(uint32 origin_id, int timeout_ms, const List *relids);

#endif							/* QUORUM_HELD_TABLES_H */
