/*
 * reports.h
 *	  How the nodes are, as they tell each other: see reports.c.
 */
#ifndef QUORUM_REPORTS_H
#define QUORUM_REPORTS_H

#include "postgres.h"

#include "base/node/shmem.h"
#include "consensus/core/paxos.h"
#include "ipc/known_nodes.h"

/* ---- consensus worker ---- */
extern void reports_exchange(void); /* in each turn, before the links are flushed */
extern uint64 reports_deadline_ms(void);	/* when it must be called at the latest */
extern bool reports_take_answer(uint32 from, const uint8 *frame, size_t length);	/* false: malformed */
extern void reports_note_chosen(const PaxosStatus *status);	/* before the next, so that it knows since when entries are chosen */
extern void reports_fill_member(MemberState *member);	/* what is in its tables, how far behind that is, and whether its link is of use */

/*
 * The age of the oldest entry that a node has not applied; 0 if there is none.  For another node it is
 * the age at its report, less the round trip, which even an idle node would seem to lag by.
 */
extern int64 reports_own_lag_ms(void);
extern int64 reports_lag_of(const KnownNode *node);
extern int64 reports_round_trip_ms(uint32 node_id); /* 0: not known */

/* On another node than the leader: is the leader near?  A node whose distance is not known yet counts as near. */
extern bool reports_quorum_is_near(const PaxosStatus *status);

/* ---- whoever reads the link ---- */

/* 0: it is malformed, and the worker is to close the link (links.c). */
extern size_t reports_answer(uint32 from, const uint8 *frame, size_t length, uint8 *buffer, size_t capacity);

/* Decide whether this node reports itself as joining: at the worker's start, and in each turn. */
extern void reports_note_admission(uint64 config_index);
extern void reports_follow_join(const PaxosStatus *status);

#endif							/* QUORUM_REPORTS_H */
