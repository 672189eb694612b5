/*
 * give_way.h
 *	  A query that waits at the read barrier for the very entry that needs its tables lets go of them, and is planned again afterwards.
 *	  Process: client backend.
 */
#ifndef QUORUM_GIVE_WAY_H
#define QUORUM_GIVE_WAY_H

#include "postgres.h"

#include "executor/execdesc.h"

/* A statement of the client runs, other than BEGIN and SET: from now on the transaction keeps its locks. */
extern void give_way_note_statement(void);

/* `query` is about to wait, and has not been started. */
extern void give_way_begin(QueryDesc *query);

/* Whenever it wakes: lets go of its locks if the apply worker waits for one of them. */
extern void give_way_if_needed(void);

/* It has waited.  True: it has released its locks, and must be planned again (replan.h). */
extern bool give_way_end(void);

#endif							/* QUORUM_GIVE_WAY_H */
