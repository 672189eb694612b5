/*
 * may_write.h
 *	  Does this node take writes now, and what is said if not: 25006, not committed.  Process: client backend.
 */
#ifndef QUORUM_MAY_WRITE_H
#define QUORUM_MAY_WRITE_H

#include "postgres.h"

#include "base/util/compat.h"

/* Raises the error, which says why, unless this node may take writes now. */
extern void gate_check_may_write(void);

/* That error, for what has been refused. */
pg_noreturn extern void gate_report_no_writes(void);
pg_noreturn extern void gate_report_witness(void);	/* this node is one, and was asked for tables */

#endif							/* QUORUM_MAY_WRITE_H */
