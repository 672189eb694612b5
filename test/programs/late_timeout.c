/*
 * late_timeout.c
 *	  A module that lets statement_timeout run out in each transaction that has written, after pg_quorum's
 *	  wait for the verdict.  That leaves what a timeout leaves which the wait has not seen.
 *
 * LOAD it into a session.  It is loaded after pg_quorum, so its callback is called first.
 */
#include "postgres.h"

#include "access/xact.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/timeout.h"

PG_MODULE_MAGIC;

void		_PG_init(void);

static void
time_out(XactEvent event, void *argument)
{
	(void) argument;
	if (event != XACT_EVENT_COMMIT || !TransactionIdIsValid(GetTopTransactionIdIfAny()))
		return;
	enable_timeout_after(STATEMENT_TIMEOUT, 1);
	while (!QueryCancelPending)
		pg_usleep(1000);
}

void
_PG_init(void)
{
	RegisterXactCallback(time_out, NULL);
}
