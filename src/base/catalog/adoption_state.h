/*
 * adoption_state.h
 *	  What other code needs to know of an adoption, which schema/dump/adoption.h describes.
 *
 * Process: any with a database connection, inside a transaction.
 */
#ifndef QUORUM_ADOPTION_STATE_H
#define QUORUM_ADOPTION_STATE_H

#include "postgres.h"

#include "nodes/pg_list.h"

/*
 * A capture trigger calls the first before it decides that its table is not replicated.  The second
 * waits for all such transactions to end, and keeps new ones waiting (base/util/short_locks.h).
 */
extern void adoption_note_uncaptured_write(void);
extern void adoption_block_uncaptured_writes(void);

/* Each transaction of an adoption calls the first, and the admission of a member the second. */
extern void adoption_block_joins(void);
extern void adoption_refuse_join_if_unfinished(void);

/* The tables (Oid) that have our triggers and are not replicated. */
extern List *adoption_tables_with_idle_triggers(void);

/* Has quorum.adopt_database() begun, and neither finished nor been canceled? */
extern bool adoption_is_unfinished(void);

/* Drops the triggers of an unfinished adoption. */
extern void adoption_cancel(void);

/* For quorum.adoption: the log entry of the adoption comes after that index.  0: there is none. */
extern uint64 adoption_get_index(void);
extern void adoption_set_index(uint64 after_index);

#endif							/* QUORUM_ADOPTION_STATE_H */
