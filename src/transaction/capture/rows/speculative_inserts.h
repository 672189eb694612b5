/*
 * speculative_inserts.h
 *	  How many speculative insertions ON CONFLICT may have aborted.  Process: client backend.
 *
 * An INSERT ... ON CONFLICT that meets a concurrent insertion deletes its own row again.  No trigger
 * fires, but the server counts one row inserted and one deleted.  A DELETE and an INSERT that bypass
 * the triggers look the same, so capture.c forgives no more than this module has seen.
 */
#ifndef QUORUM_SPECULATIVE_INSERTS_H
#define QUORUM_SPECULATIVE_INSERTS_H

#include "postgres.h"

#include "base/util/hook_call.h"

/*
 * Runs the rest of the call.  If the plan has ON CONFLICT, returns the number of rows that were
 * deleted meanwhile from its target tables, as far as their capture triggers are enabled.
 */
extern int64 run_and_count_aborted_inserts(const QueryCall *call);

#endif							/* QUORUM_SPECULATIVE_INSERTS_H */
