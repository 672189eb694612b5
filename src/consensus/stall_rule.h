/*
 * stall_rule.h
 *	  Decides when a node probes its ability to commit, and when its commits have stalled.
 *
 * The evidence is the commits of clients, or a probe where there are none.  Time counts against the
 * node while a probe is waiting and nothing has succeeded for a second.  All other time counts in its
 * favor.  So a disk that hangs reaches the timeout in that time, one that crawls reaches it later,
 * and a node that commits at least every other second never does.
 *
 * A stall says nothing about the other nodes, which may share the cause.  They have to prove with
 * probes of their own that they are much faster.
 *
 * Pure: no PostgreSQL, no clock, no globals.  Process: consensus worker, tests.
 */
#ifndef QUORUM_STALL_RULE_H
#define QUORUM_STALL_RULE_H

#include <stdbool.h>
#include <stdint.h>

/* A probe that takes no longer than this is prompt. */
#define PROBE_PROMPT_MS 500

typedef enum ProbeState
{
	PROBE_WAITING,
	PROBE_PASSED,
	PROBE_FAILED
} ProbeState;

/* What the node knows at one moment. */
typedef struct StallFacts
{
	int64_t		now_ms;
	int64_t		timeout_ms;
	bool		leads;
	bool		is_asked;		/* the leader cannot serve, and is looking for a successor */
	bool		has_committed;	/* a client has, since the last step */
	ProbeState	probe;			/* of the last probe that was begun */
} StallFacts;

/* All zero at the beginning. */
typedef struct StallWatch
{
	int64_t		step_ms;		/* when the last step was taken */
	int64_t		success_ms;		/* when a commit or a probe last succeeded */
	int64_t		stalled_ms;		/* the balance of the time against and for the node */

	bool		is_probing;
	int64_t		probe_began_ms;
	bool		probe_saw_commit;
	bool		probe_has_failed;	/* the last one that ended */

	int			prompt_probes;	/* in a row, since the node was asked */
	int64_t		suspect_until_ms;

	/* The results of the last step. */
	bool		is_stalled;
	bool		is_proven;		/* it could take over from a leader that cannot serve */
} StallWatch;

/* Call many times a second.  Returns true if the caller has to begin a probe. */
extern bool stall_rule_step(StallWatch *watch, const StallFacts *facts);

#endif							/* QUORUM_STALL_RULE_H */
