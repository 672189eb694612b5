/*
 * log_limits.h
 *	  How much journal this node keeps for other members.
 */
#ifndef QUORUM_LOG_LIMITS_H
#define QUORUM_LOG_LIMITS_H

#include "postgres.h"

#include "consensus/core/paxos.h"

/* For a member that lacks it. */
extern uint64 log_limits_retention_bytes(void);

/* Is that much journal more than a log hold may keep? */
extern bool log_limits_exceeds_hold(uint64 bytes);

/* Sets or clears PROBLEM_RETENTION_HALF_USED. */
extern void log_limits_check_absent(const PaxosStatus *status);

#endif							/* QUORUM_LOG_LIMITS_H */
