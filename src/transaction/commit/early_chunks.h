/*
 * early_chunks.h
 *	  Sends the rows of a large transaction while it runs, so that the replicas apply them while the
 *	  primary executes the next statements.  Runs in client backends.
 *
 * Nothing depends on it.  If the early chunks turn out not to be the start of the write set, or the
 * log may have dropped them, they are canceled and COMMIT sends everything (chunk_sender.c).  A replica
 * drops its work on them as soon as that is in anybody's way, and starts over when COMMIT begins
 * (replica/apply/streaming/streaming_worker.c).
 *
 * Only rows leave early, and only those before the first open savepoint.  So a transaction that is
 * idle holds no lock on a replica that a reader needs.
 */
#ifndef QUORUM_EARLY_CHUNKS_H
#define QUORUM_EARLY_CHUNKS_H

#include "postgres.h"

#include "base/util/hook_call.h"

/* Steps of the hooks.  Any statement may cancel the chunks; one that may change rows sends more. */
extern void early_chunks_check_age(QueryCall *call);
extern void early_chunks_run(QueryCall *call);
extern void early_chunks_utility(UtilityCall *call);

#endif							/* QUORUM_EARLY_CHUNKS_H */
