/*
 * attempt.h
 *	  To try something whose failure is no reason to give up the transaction.  Any process with a database connection.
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
 * What is kept between both is to be volatile.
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

/* One of the two ends it: what it did stays, or was only to see whether it can be done. */
extern void attempt_keep(const Attempt *attempt);
extern void attempt_take_back(const Attempt *attempt);

/* Only in PG_CATCH: takes it back, and returns why it failed, in the memory of whoever began it. */
extern ErrorData *attempt_failed(const Attempt *attempt);

/* Might the same statement succeed later, as after a lock timeout or a full disk? */
extern bool error_is_transient(const ErrorData *error);

#endif							/* QUORUM_ATTEMPT_H */
