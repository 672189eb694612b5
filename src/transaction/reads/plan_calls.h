/*
 * plan_calls.h
 *	  Which kinds of functions a plan calls.  Only their declarations count, never their bodies.
 *
 * Process: any that plans queries.
 */
#ifndef QUORUM_PLAN_CALLS_H
#define QUORUM_PLAN_CALLS_H

#include "postgres.h"

#include "nodes/pathnodes.h"
#include "nodes/plannodes.h"

#define CALL_SHARES_SNAPSHOT 0x01	/* may run queries under its caller's snapshot, or export it */
#define CALL_RUNS_SQL		 0x02	/* is written in SQL or a procedural language */
#define CALL_LARGE_OBJECT	 0x04	/* looks up a large object */
#define CALL_SERVICE		 0x08	/* is one of ours in PL/pgSQL, which read replicated tables */

extern uint32 function_call_kinds(Oid function);

/* The planner has finished one query level. */
extern void plan_calls_record(PlannerInfo *root);

extern bool plan_calls(const PlannedStmt *plan, uint32 kinds);

#endif							/* QUORUM_PLAN_CALLS_H */
