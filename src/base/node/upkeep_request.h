/*
 * upkeep_request.h
 *	  Starts the worker "quorum databases" (api/replicate/instance_upkeep.c) when it has work.
 *
 * The worker finds its work in the catalogs and in UPKEEP_DIRECTORY, so a request only says when it
 * should look.  It makes one pass and exits, in order not to keep a worker slot while it waits.
 *
 * Process: any.
 */
#ifndef QUORUM_UPKEEP_REQUEST_H
#define QUORUM_UPKEEP_REQUEST_H

#include "postgres.h"

#include "access/xact.h"

#include "base/util/shared_area.h"

/* If it exists when the server starts, the worker runs once. */
#define UPKEEP_DIRECTORY "pg_quorum/databases"

/* Asks for a pass when the current transaction has ended, in whichever way.  Creates the directory. */
extern void upkeep_request_at_end(void);
extern void upkeep_request_xact(XactEvent event);

/* Asks for a pass after that time at the latest.  Raises no error. */
extern void upkeep_request(int delay_ms);

/*
 * Starts the worker if a pass is due.  Returns false if no worker slot is free for that.  The compactor
 * calls this about once a second.
 */
extern bool upkeep_start_if_due(void);

/* For the worker.  The first returns false if another one is running. */
extern bool upkeep_begin(void);
extern bool upkeep_take_request(void);
extern void upkeep_end(void);

extern const SharedArea upkeep_request_area;

#endif							/* QUORUM_UPKEEP_REQUEST_H */
