/*
 * dry_run.h
 *	  The apply worker confirms a transaction by applying it and rolling back.
 */
#ifndef QUORUM_DRY_RUN_H
#define QUORUM_DRY_RUN_H

#include "postgres.h"

#include "log/entries/confirmation.h"

/* Call it outside of any transaction.  Returns false if it was canceled, and has no answer. */
extern bool dry_run(const LogItem *item, const ConfirmRequest *request, ConfirmAnswer *answer);

/* Is this process in a dry run whose answer nobody needs any more?  Safe in a signal handler. */
extern bool dry_run_is_obsolete(void);

#endif							/* QUORUM_DRY_RUN_H */
