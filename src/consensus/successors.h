/*
 * successors.h
 *	  The nodes that could take over: see successors.c.  Process: consensus worker.
 */
#ifndef QUORUM_SUCCESSORS_H
#define QUORUM_SUCCESSORS_H

#include "postgres.h"

#include "consensus/core/paxos.h"

/* ---- flow control ---- */

extern void successors_note_chosen(const PaxosChosen *chosen, size_t count);
extern void successors_control_flow(const PaxosStatus *status); /* several times a second */

/* ---- who leads ---- */

/* Does this node lead, or hear a leader?  successors_hold_back() must be asked when that changes. */
extern bool successors_note_leader(const PaxosStatus *status);

/* Should this node leave the election to one that has applied more, or has fewer problems? */
extern bool successors_hold_back(const PaxosStatus *status);

/* Starts a switchover to the best successor.  False: not now. */
extern bool successors_switch_over(const PaxosStatus *status);

/* Lets a leader that cannot serve (ipc/status/node_problems.h) switch over to a node that can. */
extern void successors_retreat(const PaxosStatus *status);

/* Lets a new leader that cannot begin to take writes pass the role on. */
extern void successors_pass_on(const PaxosStatus *status);

#endif							/* QUORUM_SUCCESSORS_H */
