/*
 * hook_call.h
 *	  The interface between PostgreSQL's hooks and the modules.  hooks.c installs the hooks, and
 *	  lists the modules' steps for each in order.
 *
 * A step does its work and either raises an error or continues the chain, by calling
 * utility_goes_on() or query_goes_on() exactly once with the call that it received.  Steps that
 * only observe an event have no chain to continue, and are plain functions.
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

/* ---- utility statements ---- */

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
extern void irreversible_utility(UtilityCall *call);
extern void quarantine_utility(UtilityCall *call);
extern void barrier_utility(UtilityCall *call);
extern void catalog_writes_utility(UtilityCall *call);
extern void own_privileges_utility(UtilityCall *call);
extern void extension_guard_utility(UtilityCall *call);
extern void ddl_capture_utility(UtilityCall *call);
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

/* ---- queries: ExecutorStart, ExecutorRun and ExecutorFinish ---- */

typedef struct QueryCall
{
	QueryDesc  *query;
	int			flags;			/* for ExecutorStart */
	ScanDirection direction;	/* this and the next two are for ExecutorRun */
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
extern void other_databases_finish(QueryCall *call);
extern void catalog_writes_finish(QueryCall *call);
extern void foreign_finish(QueryCall *call);
extern void capture_finish(QueryCall *call);

/* ---- steps that only observe ---- */

/*
 * Called for each function in an expression, whenever the expression is initialized.  Built-in
 * functions have low OIDs.
 */
extern void owner_privileges_note_function(Oid function);
extern void local_effects_note_function(Oid function);
extern void notifications_note_function(Oid function);
extern void advisory_locks_note_function(Oid function);
extern void repack_note_function(Oid function);
extern void barrier_note_function(Oid function);

/* Before an object is dropped, and after one was altered. */
extern void extension_guard_note_drop(Oid class_id, Oid object_id);
extern void guard_note_drop(Oid class_id, Oid object_id, int sub_id);
extern void local_effects_note_change(Oid class_id, Oid object_id);

/* After a client has given an object another name or schema.  The last is also for drops. */
extern bool object_was_renamed(Oid class_id, Oid object_id, int sub_id);
extern void guard_note_rename(Oid class_id, Oid object_id);
extern void name_changes_note(Oid class_id, Oid object_id, int sub_id);
extern void name_changes_note_create(Oid class_id, Oid object_id);

/* Any object access that changes something.  For a column, sub_id is its number. */
extern void catalog_writes_note_access(ObjectAccessType access, Oid class_id, Oid object_id, void *argument);
extern void composite_note_access(ObjectAccessType access, Oid class_id, Oid object_id, int sub_id);
extern void ddl_effects_note_access(ObjectAccessType access, Oid class_id, Oid object_id, int sub_id);

/* After a query is parsed.  It may be planned later, or never. */
extern void locks_note_parsed(Query *query);

/* Must the function be called through fmgr_hook, and therefore not be inlined? */
extern bool owner_privileges_claims(Oid function);
extern bool notifications_claims(Oid function);
extern void owner_privileges_around_function(FmgrHookEventType event, FmgrInfo *function, Datum *state);
extern fmgr_hook_type others_function_hook;	/* the previous hook, which that function calls */

/* After a client's authentication. */
extern void writer_note_login(struct Port *port, int status);

/* These may reword a message before it goes to the server log and the client. */
extern void writer_word_message(ErrorData *error);
extern void doom_word_message(ErrorData *error);
extern void secrets_word_message(ErrorData *error);

/* ---- transaction events, for modules without a header of their own ---- */

extern void validity_xact(XactEvent event);
extern void commit_gate_xact(XactEvent event);
extern void commit_gate_last_xact(XactEvent event);

#endif							/* QUORUM_HOOK_CALL_H */
