/*
 * may_write.h
 *	  Checks that this node accepts writes.  If it does not, the error is SQLSTATE 25006, and the
 *	  transaction has not committed.  Runs in client backends.
 */
#ifndef QUORUM_MAY_WRITE_H
#define QUORUM_MAY_WRITE_H

#include "postgres.h"

#include "base/util/compat.h"

/* Raises the error, which says why, unless this node may take writes now. */
extern void gate_check_may_write(void);

/* Before a change is logged whose statement may have begun before this node had started its part. */
extern void gate_check_started(void);

/* Raises that error for a write that was refused. */
pg_noreturn extern void gate_report_no_writes(void);
pg_noreturn extern void gate_report_witness(void);	/* for table access on a witness */

#endif							/* QUORUM_MAY_WRITE_H */
