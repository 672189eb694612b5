/*
 * published_state.h
 *	  What read probes are answered from: the core's PaxosReadState in shared memory, written by the consensus worker, read by whoever reads a link.
 */
#ifndef QUORUM_PUBLISHED_STATE_H
#define QUORUM_PUBLISHED_STATE_H

#include "postgres.h"

#include "base/util/shared_area.h"
#include "consensus/core/paxos.h"

/* ---- postmaster ---- */
extern void published_state_init(void);	/* probes are answered from now on */
extern const SharedArea published_state_area;

/* ---- consensus worker ---- */

/* Before any effect of the step that has just been done is carried out.  Costs a comparison if nothing changed. */
extern void published_state_update(const PaxosCore *core);

/* Up to where readers of other nodes wait for the news of what is chosen. */
extern PaxosSlot published_state_awaited_slot(void);

/* Nothing is answered until the next update: the worker begins, or ends. */
extern void published_state_withdraw(void);

#endif							/* QUORUM_PUBLISHED_STATE_H */
