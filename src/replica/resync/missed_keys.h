/*
 * missed_keys.h
 *	  Keeps a resync from giving local rows to a reused key (P27).
 *
 * A resync skips part of the log, so it cannot tell an UPDATE from a DELETE and an INSERT of the same key.
 * A referenced row counts as the same if none of its values has changed, or if another unique key of it
 * has not.  Otherwise the resync fails, until an operator calls quorum.resync() with keep_references.
 *
 * Process: the apply worker, in the transaction of the copy.
 */
#ifndef QUORUM_MISSED_KEYS_H
#define QUORUM_MISSED_KEYS_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Call before the marked tables change.  Locks the referenced ones, and returns the argument of the next. */
extern List *missed_keys_remember(void);

/* Call once the tables have the donor's rows.  Raises 23503, unless the operator has spoken. */
extern void missed_keys_check(const List *remembered);

/* The operator's word holds for the further attempts of one resync. */
extern void missed_keys_set_accepted(bool are_accepted);

#endif							/* QUORUM_MISSED_KEYS_H */
