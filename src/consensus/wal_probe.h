/*
 * wal_probe.h
 *	  The part of a commit probe that can block, and so runs in the compactor; see wal_probe.c.
 */
#ifndef QUORUM_WAL_PROBE_H
#define QUORUM_WAL_PROBE_H

#include "postgres.h"

#include "base/util/shared_area.h"

typedef enum WalProbeState
{
	WAL_PROBE_NOT_BEGUN,		/* the compactor is absent, or has other work */
	WAL_PROBE_WAITING,
	WAL_PROBE_PASSED,
	WAL_PROBE_NO_XID
} WalProbeState;

extern const SharedArea wal_probe_area;

/* Consensus worker.  The state is that of the last request. */
extern void wal_probe_request(void);
extern WalProbeState wal_probe_state(void);

/* Compactor.  Raises no error. */
extern void wal_probe_run_if_requested(void);

/*
 * The compactor sets this around its other use of the disks that a commit needs.  If it hangs there,
 * it never gets to the probe, which then counts as waiting.
 */
extern void wal_probe_set_waiting(bool is_waiting);

#endif							/* QUORUM_WAL_PROBE_H */
