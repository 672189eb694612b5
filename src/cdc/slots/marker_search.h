/*
 * marker_search.h
 *	  Finds the log index at which a cluster slot can stand, for a position that a user names.
 */
#ifndef QUORUM_MARKER_SEARCH_H
#define QUORUM_MARKER_SEARCH_H

#include "postgres.h"

#include "access/xlogdefs.h"

/*
 * The last entry that begins at or before the position.  0: this node's WAL does not show it.  Reads the
 * WAL from the anchor on, interruptibly.
 */
extern uint64 marker_search(XLogRecPtr position);

#endif							/* QUORUM_MARKER_SEARCH_H */
