/*
 * large_object_reads.h
 *	  Which plans use replicated large objects, and so need a read barrier.
 *
 * Process: client backend.
 */
#ifndef QUORUM_LARGE_OBJECT_READS_H
#define QUORUM_LARGE_OBJECT_READS_H

#include "postgres.h"

#include "nodes/parsenodes.h"
#include "nodes/plannodes.h"

/* For the planner hook: the first before planning, and if it returns true, the second after. */
extern bool query_calls_large_object_function(Query *query);
extern void plan_mark_large_objects(PlannedStmt *plan);

/* By a call of an lo_ function in the plan itself, or by reading the catalogs. */
extern bool plan_uses_replicated_large_objects(const PlannedStmt *plan);

#endif							/* QUORUM_LARGE_OBJECT_READS_H */
