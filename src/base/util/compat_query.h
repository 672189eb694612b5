/*
 * compat_query.h
 *	  The part of compat.h that concerns the scanner, query trees and plans.
 */
#ifndef QUORUM_COMPAT_QUERY_H
#define QUORUM_COMPAT_QUERY_H

#include "postgres.h"

#include "nodes/parsenodes.h"
#include "nodes/plannodes.h"

/* Of a core_yy_extra_type.  From 19 on, backslashes in ordinary strings are always literal. */
#if PG_VERSION_NUM < 190000
#define SILENCE_ESCAPE_WARNINGS(extra) ((extra)->escape_string_warning = false)
#else
#define SILENCE_ESCAPE_WARNINGS(extra) ((void) (extra))
#endif

/* The RangeVar of a RepackStmt, or NULL if it is for all tables. */
#if PG_VERSION_NUM < 190000
#define REPACKED_TABLE(statement) ((statement)->relation)
#else
#define REPACKED_TABLE(statement) ((statement)->relation != NULL ? (statement)->relation->relation : NULL)
#endif

/* Before 19, GRANTED BY for a privilege can only name the current role, and has no effect. */
#define GRANTED_BY_CHOOSES_GRANTOR (PG_VERSION_NUM >= 190000)

/* The LockClauseStrength of a ModifyTable's ON CONFLICT DO SELECT FOR ..., or LCS_NONE. */
#if PG_VERSION_NUM < 190000
#define CONFLICT_LOCK_STRENGTH(plan) LCS_NONE
#else
#define CONFLICT_LOCK_STRENGTH(plan) ((plan)->onConflictLockStrength)
#endif

/* Does a row conflict with the one that INSERT ... ON CONFLICT proposes?  If so, *tid is set. */
#if PG_VERSION_NUM < 180000
#define FIND_CONFLICTING_ROW(target, row, state, tid) \
	(!ExecCheckIndexConstraints(target, row, state, tid, (target)->ri_onConflictArbiterIndexes))
#else
#define FIND_CONFLICTING_ROW(target, row, state, tid) \
	(!ExecCheckIndexConstraints(target, row, state, tid, &(ItemPointerData) {0}, (target)->ri_onConflictArbiterIndexes))
#endif

/* What the last parameter of a post_parse_analyze_hook points to. */
#if PG_VERSION_NUM < 190000
#define HOOK_JUMBLE_STATE JumbleState
#else
#define HOOK_JUMBLE_STATE const JumbleState
#endif

/* The privileges that a Query needs: a list of RTEPermissionInfo, with relid, requiredPerms and checkAsUser. */
#if PG_VERSION_NUM < 160000
#define RTEPermissionInfo RangeTblEntry
#define QUERY_PERMISSIONS(query) ((query)->rtable)
#else
#define QUERY_PERMISSIONS(query) ((query)->rteperminfos)
#endif

/* As EXECUTOR_RUN_PARAMETERS, for a planner hook.  `query` and `text` may be used in it. */
#if PG_VERSION_NUM < 190000
#define PLANNER_PARAMETERS Query *query, const char *text, int options, ParamListInfo parameters
#define PLANNER_ARGUMENTS query, text, options, parameters
#define plan_query(query, text, options, parameters) pg_plan_query(query, text, options, parameters)
#else
#define PLANNER_PARAMETERS Query *query, const char *text, int options, ParamListInfo parameters, ExplainState *explain
#define PLANNER_ARGUMENTS query, text, options, parameters, explain
#define plan_query(query, text, options, parameters) pg_plan_query(query, text, options, parameters, NULL)
#endif

/* The relations that a PlannedStmt writes to, as indexes into its range table.  The loop declares `index`. */
#if PG_VERSION_NUM < 190000
#define RESULT_RELATION_COUNT(plan) list_length((plan)->resultRelations)
#define IS_RESULT_RELATION(plan, index) list_member_int((plan)->resultRelations, index)
#define foreach_result_relation(index, plan) \
	for (int index##_position = 0, index; \
		 index##_position < RESULT_RELATION_COUNT(plan) && \
		 ((index) = list_nth_int((plan)->resultRelations, index##_position)) > 0; \
		 index##_position++)
#else
#define RESULT_RELATION_COUNT(plan) bms_num_members((plan)->resultRelationRelids)
#define IS_RESULT_RELATION(plan, index) bms_is_member(index, (plan)->resultRelationRelids)
#define foreach_result_relation(index, plan) \
	for (int index = -1; ((index) = bms_next_member((plan)->resultRelationRelids, index)) >= 0;)
#endif

#endif							/* QUORUM_COMPAT_QUERY_H */
