/*
 * action_guard.h
 *	  What is forbidden while apply runs the actions of local foreign keys (tables/rows/key_actions.h).
 *
 * Only there do a worker's statements fire users' triggers and rules that may write.  A worker captures
 * nothing and skips the guards of sessions (am_apply_worker), so whatever could change a replicated
 * object, or wait for the log, has to refuse.  These do:
 *
 *	 all utility statements but a few	local_keys_utility()
 *	 rows of replicated tables			the capture trigger, which is always enabled
 *	 the tables of schema quorum		state_guard.c, as in a session
 *	 foreign tables						foreign_tables.c
 *	 entries of their own				proposal_submit()
 *
 * Notifications reach the listeners of this node only.
 */
#ifndef QUORUM_ACTION_GUARD_H
#define QUORUM_ACTION_GUARD_H

#include "postgres.h"

#define ACTION_GUARD_HINT "A trigger that a foreign key fires for another node may only change local rows."

extern void action_guard_begin(void);
extern void action_guard_end(void);

/* Safe in a signal handler. */
extern bool action_guard_is_active(void);

/* The local table whose action or trigger has begun last, for messages. */
extern void action_guard_note_table(const char *name);
extern const char *action_guard_table(void);

/* Raises 0A000 while the guard is active.  `what` completes "cannot ...". */
extern void action_guard_refuse(const char *what);

#endif							/* QUORUM_ACTION_GUARD_H */
