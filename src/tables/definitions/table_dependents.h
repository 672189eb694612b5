/*
 * table_dependents.h
 *	  The local objects that depend on a marked table: views, foreign keys, indexes, triggers, policies,
 *	  privileges and so on.  No other node has them, so apply never drops one silently.
 *
 * Process: workers that apply entries or copy tables, inside a transaction.
 */
#ifndef QUORUM_TABLE_DEPENDENTS_H
#define QUORUM_TABLE_DEPENDENTS_H

#include "postgres.h"

#include "base/util/compat.h"

/* How table_dependents_change() treats objects that the server drops along with a column or a table. */
typedef enum DependentLoss
{
	LOSS_IS_LOGGED,				/* the user's statement asks for it */
	LOSS_IS_REFUSED				/* we chose the statements, and a dropped column may be a renamed one */
} DependentLoss;

/* Names the local objects of the relation; NULL if it has none. */
extern char *table_dependents_describe(Oid relid);

/* The same objects, as ObjectAddress *.  Locks none of them, and works in any process. */
extern List *table_dependents_list(Oid relid);

/*
 * Runs an action that changes the table.  If local objects are in the way, it raises the error of
 * table_dependents_refuse(), or drops as few of them as possible if that is allowed.  In that case the action
 * is run several times, and all runs but the last are rolled back.
 */
extern void table_dependents_change(Oid relid, DependentLoss loss, void (*action) (void *argument), void *argument);

/* Drops the views, foreign keys and so on that would follow the table to another schema. */
extern void table_dependents_detach(Oid relid);

/* Raises ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST.  The apply worker shows the detail in quorum.problems. */
pg_noreturn extern void table_dependents_refuse(const char *table_name, const char *detail);

/* Around an attempt to copy the tables.  is_allowed: it is for quorum.resync(drop_local_objects => true). */
extern void table_dependents_begin_attempt(bool is_allowed);
extern void table_dependents_end_attempt(void);
extern bool table_dependents_may_drop(void);

/* What that attempt has dropped; empty if nothing. */
extern const char *table_dependents_dropped(void);

/*
 * Runs the action in a subtransaction, and returns its error or NULL.  An error that may pass, such as a
 * lock timeout, is raised instead.  The action's effects are kept only if it succeeds and `keeps` is set.
 */
extern ErrorData *table_try(void (*action) (void *argument), void *argument, bool keeps);

#endif							/* QUORUM_TABLE_DEPENDENTS_H */
