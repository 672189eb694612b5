/*
 * hook_call.h
 *	  How modules take part in what the server does.  hooks.c has PostgreSQL's hooks, and for each of them the modules' steps in one order.
 *
 * A step does what it has to, and lets the rest happen by utility_goes_on() or its like, once and with the call that it was given; or it raises.  What is only noted, and has no rest,
 * is a plain function.
 */
#ifndef QUORUM_HOOK_CALL_H
#define QUORUM_HOOK_CALL_H

#include "postgres.h"

#include "access/xact.h"
#include "catalog/objectaccess.h"
#include "executor/execdesc.h"
#include "fmgr.h"
#include "nodes/params.h"
#include "nodes/plannodes.h"
#include "parser/parse_node.h"
#include "tcop/utility.h"

struct Port;

/* In _PG_init. */
extern void hooks_install(void);

/* ---- statements without a plan ---- */

typedef struct UtilityCall
{
	PlannedStmt *statement;
	const char *query;
	bool		read_only_tree;
	ProcessUtilityContext context;
	ParamListInfo parameters;
	QueryEnvironment *environment;
	DestReceiver *destination;
	QueryCompletion *completion;
	int			step;
	void		(*rest) (const struct UtilityCall *call);
} UtilityCall;

static inline void
utility_goes_on(const UtilityCall *call)
{
	call->rest(call);
}

extern void writer_utility(UtilityCall *call);
extern void idle_abort_utility(UtilityCall *call);
extern void quarantine_utility(UtilityCall *call);
extern void barrier_utility(UtilityCall *call);
extern void catalog_writes_utility(UtilityCall *call);
extern void extension_guard_utility(UtilityCall *call);
extern void definition_utility(UtilityCall *call);
extern void extension_script_utility(UtilityCall *call);
extern void extension_limits_utility(UtilityCall *call);
extern void repack_utility(UtilityCall *call);
extern void building_utility(UtilityCall *call);
extern void maintenance_utility(UtilityCall *call);
extern void guard_utility(UtilityCall *call);
extern void type_utility(UtilityCall *call);
extern void composite_utility(UtilityCall *call);
extern void validity_utility(UtilityCall *call);
extern void concurrent_replay_utility(UtilityCall *call);
extern void sequence_bounds_utility(UtilityCall *call);
extern void local_objects_utility(UtilityCall *call);
extern void local_rows_utility(UtilityCall *call);
extern void other_databases_utility(UtilityCall *call);
extern void foreign_utility(UtilityCall *call);
extern void notify_utility(UtilityCall *call);
extern void expiry_utility(UtilityCall *call);
extern void drawn_utility(UtilityCall *call);
extern void locks_utility(UtilityCall *call);
extern void capture_direct_utility(UtilityCall *call);
extern void capture_utility(UtilityCall *call);

/* ---- queries: their start, their runs and their end ---- */

typedef struct QueryCall
{
	QueryDesc  *query;
	int			flags;			/* of the start */
	ScanDirection direction;	/* of a run, as the next */
	uint64		count;
	bool		execute_once;
	int			step;
	void		(*rest) (const struct QueryCall *call);
} QueryCall;

static inline void
query_goes_on(const QueryCall *call)
{
	call->rest(call);
}

extern void writer_start(QueryCall *call);
extern void idle_abort_start(QueryCall *call);
extern void quarantine_start(QueryCall *call);
extern void barrier_start(QueryCall *call);
extern void locks_start(QueryCall *call);

extern void idle_abort_run(QueryCall *call);
extern void barrier_run(QueryCall *call);
extern void drawn_run(QueryCall *call);
extern void capture_run(QueryCall *call);

extern void barrier_finish(QueryCall *call);
extern void catalog_writes_finish(QueryCall *call);
extern void foreign_finish(QueryCall *call);
extern void capture_finish(QueryCall *call);

/* ---- what is only looked at ---- */

/* Before a function is called that an expression has, each time that the expression is made ready; the server's own have low numbers. */
extern void owner_rights_note_function(Oid function);
extern void local_effects_note_function(Oid function);
extern void notifications_note_function(Oid function);
extern void advisory_locks_note_function(Oid function);
extern void repack_note_function(Oid function);
extern void barrier_note_function(Oid function);

/* Before an object is dropped, and after one was altered. */
extern void extension_guard_note_drop(Oid class_id, Oid object_id);
extern void guard_note_drop(Oid class_id, Oid object_id);
extern void local_effects_note_change(Oid class_id, Oid object_id);

/* After a client has given an object another name or schema.  The last is also for drops. */
extern bool object_was_renamed(Oid class_id, Oid object_id, int sub_id);
extern void guard_note_rename(Oid class_id, Oid object_id);
extern void name_changes_note(Oid class_id, Oid object_id, int sub_id);

/* Any of these, if it changes something.  A column has a number of its own. */
extern void catalog_writes_note_access(ObjectAccessType access, Oid class_id, Oid object_id, void *argument);
extern void composite_note_access(ObjectAccessType access, Oid class_id, Oid object_id, int sub_id);
extern void ddl_effects_note_access(ObjectAccessType access, Oid class_id, Oid object_id, int sub_id);

/* A query was parsed; it may be planned later, or never.  And it is about to be planned. */
extern void locks_note_parsed(Query *query);
extern void notifications_note_planned(Query *query);

/* Is the function to be called through fmgr_hook, and not to be put into the query that calls it? */
extern bool owner_rights_claims(Oid function);
extern bool notifications_claims(Oid function);
extern void owner_rights_around_function(FmgrHookEventType event, FmgrInfo *function, Datum *state);
extern fmgr_hook_type others_function_hook;	/* which that calls */

/* A client has said who he is. */
extern void writer_note_login(struct Port *port, int status);

/* A message is on its way to log and client, and can be worded otherwise. */
extern void writer_word_message(ErrorData *error);
extern void doom_word_message(ErrorData *error);
extern void secrets_word_message(ErrorData *error);

/* ---- transaction events, for modules without a header of their own ---- */

extern void validity_xact(XactEvent event);
extern void commit_gate_xact(XactEvent event);

#endif							/* QUORUM_HOOK_CALL_H */
