/*
 * two_phase_guard.h
 *	  Makes room for our prepared transactions, and keeps them apart from those of users.
 *
 * The server gets at least one place for each connection.  max_prepared_transactions still shows what
 * was configured, and still decides whether users may run PREPARE TRANSACTION.
 */
#ifndef QUORUM_TWO_PHASE_GUARD_H
#define QUORUM_TWO_PHASE_GUARD_H

#include "postgres.h"

#include "base/util/hook_call.h"

/* Call in _PG_init, before the server sizes its shared memory. */
extern void two_phase_guard_init(void);

/* Raises 55000 if the server has no places, for the sake of its standbys. */
extern void two_phase_guard_check_room(void);

extern void two_phase_guard_utility(UtilityCall *call);
extern void two_phase_guard_xact(XactEvent event);

#endif							/* QUORUM_TWO_PHASE_GUARD_H */
