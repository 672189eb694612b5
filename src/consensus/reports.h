/*
 * reports.h
 *	  Status reports that the nodes exchange; see reports.c.
 */
#ifndef QUORUM_REPORTS_H
#define QUORUM_REPORTS_H

#include "postgres.h"

#include "base/node/shmem.h"
#include "consensus/core/paxos.h"
#include "ipc/status/known_nodes.h"

/* ---- consensus worker ---- */
extern void reports_exchange(void); /* each iteration, before the links are flushed */
extern uint64 reports_deadline_ms(void);	/* latest time for the next exchange */
extern bool reports_take_answer(uint32 from, const uint8 *frame, size_t length);	/* false: malformed */

/* Records when entries were chosen; call before reports_fill_member(). */
extern void reports_note_chosen(const PaxosStatus *status);

/* Fills in the member's applied index and lag, and marks a silent link as down. */
extern void reports_fill_member(MemberState *member);

/*
 * The age of the oldest entry that a node has not applied; 0 if there is none.  For another node it is
 * the age at its report, less the round trip, which even an idle node would seem to lag by.
 */
extern int64 reports_own_lag_ms(void);
extern int64 reports_lag_of(const KnownNode *node);
extern int64 reports_round_trip_ms(uint32 node_id); /* 0: not known */

/* Is a quorum near, or on a follower, the leader?  A node at an unknown distance counts as near. */
extern bool reports_quorum_is_near(const PaxosStatus *status);

/* ---- the process that reads the link ---- */

/*
 * Takes a report and writes the reply.  Returns its length, or 0 to leave the frame to the worker,
 * which closes the link if the report is malformed (links.c).
 */
extern size_t reports_answer(uint32 from, const uint8 *frame, size_t length, uint8 *buffer, size_t capacity);

/* Decide whether this node reports itself as joining: at startup, and in each iteration. */
extern void reports_note_admission(uint64 config_index);
extern void reports_follow_join(const PaxosStatus *status);

#endif							/* QUORUM_REPORTS_H */
