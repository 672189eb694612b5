/*
 * successor_rule.h
 *	  Which node should lead: one that has applied the log, because only it can take writes at once.
 *
 * Paxos elects any node that has the log, applied or not.  These rules only delay a campaign or
 * start a switchover, so they cannot affect safety.
 *
 * Pure: no PostgreSQL, no clock, no globals.  Process: consensus worker, tests.
 */
#ifndef QUORUM_SUCCESSOR_RULE_H
#define QUORUM_SUCCESSOR_RULE_H

#include <stdbool.h>
#include <stdint.h>

/* Lag is the age of the oldest unapplied entry.  Less than this makes no difference. */
#define SUCCESSOR_LAG_MS 250

/* A node leaves the election to better ones for at most this many election timeouts. */
#define SUCCESSOR_HOLD_ELECTIONS 3

/* A new leader that cannot take writes for this long, and for two election timeouts, resigns. */
#define SUCCESSOR_TIMEOUT_MS 2000

/* A leader that cannot serve pauses between its switchovers, twice as long each time. */
#define RETREAT_FIRST_PAUSE_MS 5000
#define RETREAT_LONGEST_PAUSE_MS (5 * 60 * 1000)

/* Another voter that holds tables, is linked, and has reported lately. */
typedef struct Successor
{
	uint32_t	node_id;
	bool		is_healthy;		/* it applies the log, would campaign, and could serve */
	uint64_t	applied_index;
	int64_t		lag_ms;
	int64_t		heard_ms;		/* when it made that report */
	int			rank;			/* the more problems it has, the higher; see ipc/status/node_readiness.h */
} Successor;

/* What this node knows at one moment. */
typedef struct Succession
{
	int64_t		now_ms;
	int64_t		election_timeout_ms;
	uint64_t	applied_index;
	int64_t		lag_ms;
	const Successor *others;
	int			other_count;
	int			rank;
	bool		cannot_serve;
} Succession;

/* All zero at the beginning. */
typedef struct CampaignHold
{
	uint32_t	last_leader_id;
	bool		is_leaderless;
	int64_t		leaderless_since_ms;
} CampaignHold;

/* Should this node refrain from campaigning?  heard_leader_id: 0 if no leader is heard. */
extern bool successor_rule_holds_back(CampaignHold *hold, const Succession *now,
									  uint32_t heard_leader_id);

/* The target of a switchover that names none.  0: any node will do. */
extern uint32_t successor_rule_target(const Succession *now);

/* All zero at the beginning. */
typedef struct Retreat
{
	int64_t		pause_ms;		/* after the last switchover */
	int64_t		last_ms;
} Retreat;

/* For a leader that cannot serve: the node to which it should switch over now, or 0. */
extern uint32_t successor_rule_retreat(Retreat *retreat, const Succession *now);

/* All zero when a leader term begins. */
typedef struct TermStart
{
	int64_t		max_wait_ms;
	int64_t		waits_since_ms;
} TermStart;

/*
 * For a new leader that has not taken writes yet, and has to apply up to needed_index first: the
 * node to which it should pass the role now, or 0.
 */
extern uint32_t successor_rule_pass_on(TermStart *start, const Succession *now,
									   uint64_t needed_index);

#endif							/* QUORUM_SUCCESSOR_RULE_H */
