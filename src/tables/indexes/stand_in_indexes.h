/*
 * stand_in_indexes.h
 *	  Keeps a dropped index usable on a replica until the other indexes of its table are built.
 *
 * The origin drops an index when its successor is ready there.  A replica builds the successor in
 * the background, and may need much longer.  Meanwhile the old index serves as a stand-in: valid,
 * but local, renamed and no longer unique, so that nothing in the cluster depends on it.
 */
#ifndef QUORUM_STAND_IN_INDEXES_H
#define QUORUM_STAND_IN_INDEXES_H

#include "postgres.h"

#include "nodes/pg_list.h"

/*
 * For the first step of DROP INDEX CONCURRENTLY, under SHARE UPDATE EXCLUSIVE on the table.  If a
 * stand-in is needed, the index becomes one, and an empty invalid copy takes over its name.
 * Returns false if it has done nothing.
 */
extern bool stand_in_keep(Oid index);

/* The OIDs of a table's stand-ins.  Needs no lock. */
extern List *stand_ins_of(Oid table);

/* The OIDs of the stand-ins that are no longer needed. */
extern List *stand_ins_unneeded(void);

/* Turns those into leftovers (invalid_indexes.h).  Returns false if a table was locked. */
extern bool stand_ins_retire(void);

#endif							/* QUORUM_STAND_IN_INDEXES_H */
