/*
 * attempt.h
 *	  Runs code whose failure must not abort the transaction.
 *
 * Process: any with a database connection.
 *
 * An attempt never swallows a cancel request or a statement timeout: it is rolled back, and the error
 * is raised again.  A termination is FATAL, and cannot be caught at all.
 *
 * Use attempt_try().  Code that does not fit into one function with one argument writes it out:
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
 * PG_TRY is needed even if the error is raised again, because the server would end only the attempt.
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

typedef void (*AttemptAction) (void *argument);

/* Returns the action's error, or NULL.  Its effects are kept only if it succeeds and `keeps` is set. */
extern ErrorData *attempt_try(AttemptAction action, void *argument, bool keeps);

/* Keeps the effects, or returns false after an error with that SQLSTATE.  Other errors are raised. */
extern bool attempt_succeeds(AttemptAction action, void *argument, int expected_sqlstate);

extern void attempt_begin(Attempt *attempt);

/* End a successful attempt with one of these, to keep its effects or to undo them. */
extern void attempt_keep(const Attempt *attempt);
extern void attempt_take_back(const Attempt *attempt);

/*
 * Only in PG_CATCH: rolls back the attempt, and returns the error, copied into the memory context
 * that was current at attempt_begin().  A cancel is raised instead, so clean up before this call.
 */
extern ErrorData *attempt_failed(const Attempt *attempt);

/*
 * The same, but also returns a cancel.  Only for code that cancels itself, and for the apply worker where
 * it reports the cancel and continues.  test/run/check-layers lists the callers.
 */
extern ErrorData *attempt_failed_or_canceled(const Attempt *attempt);

/* Might the same statement succeed later, as after a lock timeout or a full disk? */
extern bool error_is_transient(int sqlstate);

#endif							/* QUORUM_ATTEMPT_H */
