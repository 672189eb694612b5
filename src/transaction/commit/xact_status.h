/*
 * xact_status.h
 *	  Makes pg_xact_status() answer NULL where this node's commit log could be wrong.
 *
 * A client asks for an ID that it got from the primary, perhaps an earlier one.  The commit log knows
 * only this node's transactions, so an answer is given only if two things hold:
 *
 *	 - No other primary has shown that ID to a client.  Before a primary shows an ID, it reserves it
 *	   through the log, and every later primary answers only for higher IDs (capture/effects/xid_floor.h).
 *	 - The local outcome is the cluster's.  An abandoned commit aborts here and may be applied from the
 *	   log all the same.  So may one that a crash has lost.
 *
 * Process: client backend.
 */
#ifndef QUORUM_XACT_STATUS_H
#define QUORUM_XACT_STATUS_H

#include "postgres.h"

#include "base/util/shared_area.h"

extern const SharedArea xact_status_area;

/* The function that the planner is to call instead of this one, or InvalidOid. */
extern Oid	xact_status_replacement(Oid function);

/* Is it an SQL function that may make such a call?  Inlining would hide the call from the above. */
extern bool xact_status_claims(Oid function);

/* For OAT_FUNCTION_EXECUTE: reserves an ID that is about to be shown, and refuses unreplaced calls. */
extern void xact_status_note_function(Oid function);

#endif							/* QUORUM_XACT_STATUS_H */
