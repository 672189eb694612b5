/*
 * stream_wait.h
 *	  Holds back the final entry of a large transaction until a replica has applied nearly all of its
 *	  chunks.  Runs in client backends.
 *
 * Chunks without a final entry delay nobody.  But whatever a replica has left to do when the final
 * entry arrives delays all later entries there, and so its reads and a failover to it.  Replicas report
 * the progress of each stream (ipc/status/node_report.h), so a transaction waits only for its own
 * chunks, and for a worker slot if the replicas have too few.
 */
#ifndef QUORUM_STREAM_WAIT_H
#define QUORUM_STREAM_WAIT_H

#include "postgres.h"

#include "ipc/flow/flow_control.h"
#include "log/entries/writeset.h"

/*
 * Call after chunks_send(), which began at began_us.  Nothing is decided yet, so a cancel is an
 * ordinary one.
 */
extern void stream_wait(const WriteSetHeader *chunks, FlowPass *pass, int64 began_us);

#endif							/* QUORUM_STREAM_WAIT_H */
