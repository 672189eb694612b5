/*
 * frozen_rows.h
 *	  Refuses to read data that clients take for the cluster's, but that the log does not keep current on
 *	  this node: unlogged tables on a follower, and the copies of unreplicated databases that a join has left.
 *
 * Process: any that runs queries, inside a transaction.
 */
#ifndef QUORUM_FROZEN_ROWS_H
#define QUORUM_FROZEN_ROWS_H

#include "postgres.h"

/* A cheap test.  If it is false, frozen_rows_check() would refuse nothing. */
extern bool frozen_rows_may_exist(void);

/* Raises SQLSTATE 25006 if the session must not use this relation. */
extern void frozen_rows_check(Oid relid);

/* The same for large objects, whenever a function is about to be called. */
extern void frozen_rows_note_function(Oid function);

#endif							/* QUORUM_FROZEN_ROWS_H */
