/*
 * key_actions.h
 *	  Runs the actions of local foreign keys for the keys that apply has noted (tables/rows/removed_keys.h).
 *
 * Process: the check worker, outside of a transaction.
 */
#ifndef QUORUM_KEY_ACTIONS_H
#define QUORUM_KEY_ACTIONS_H

#include "postgres.h"

/* Works for a moment, and leaves the remaining notes to the next call. */
extern void key_actions_run(void);

/* The time until that call; LONG_MAX if this node takes no notes. */
extern long key_actions_due_ms(void);

#endif							/* QUORUM_KEY_ACTIONS_H */
