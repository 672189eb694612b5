/*
 * attempt.h
 *	  Runs code whose failure must not abort the transaction.
 *
 * Process: any with a database connection.
 *
 *		attempt_begin(&attempt);
 *		PG_TRY();
 *		{
 *			...
 *			attempt_keep(&attempt);
 *		}
 *		PG_CATCH();
 *		{
 *			error = attempt_failed(&attempt);
 *		}
 *		PG_END_TRY();
 *
 * Local variables that are set inside PG_TRY and read after an error must be volatile.
 */
#ifndef QUORUM_ATTEMPT_H
#define QUORUM_ATTEMPT_H

#include "postgres.h"

#include "utils/resowner.h"

typedef struct Attempt
{
	MemoryContext context;
	ResourceOwner owner;
} Attempt;

extern void attempt_begin(Attempt *attempt);

/* End a successful attempt with one of these, to keep its effects or to undo them. */
extern void attempt_keep(const Attempt *attempt);
extern void attempt_take_back(const Attempt *attempt);

/*
 * Only in PG_CATCH: rolls back the attempt, and returns the error, copied into the memory context
 * that was current at attempt_begin().
 */
extern ErrorData *attempt_failed(const Attempt *attempt);

/* Might the same statement succeed later, as after a lock timeout or a full disk? */
extern bool error_is_transient(int sqlstate);

#endif							/* QUORUM_ATTEMPT_H */
