/*
 * report_standby.h
 *	  What a server shows its clients while no consensus worker has published the write mode: it is
 *	  stuck at its start or in its initial sync, has lost its journal, or has left its cluster.
 *
 * Such a server is certainly not the primary.  If its cluster is in single-primary mode, clients that
 * look for the primary must pass it over (P20).  In multi-primary mode they must not, because the
 * server's local work goes on without the cluster.
 *
 * Process: client backends.  Locks: ACCESS SHARE on the extension's tables.
 */
#ifndef QUORUM_REPORT_STANDBY_H
#define QUORUM_REPORT_STANDBY_H

#include "postgres.h"

#include "nodes/plannodes.h"

/* Must this session's database look like a standby's?  Call it inside a transaction. */
extern bool database_reports_standby(void);

/* Has the server left a cluster in single-primary mode, and not been released?  Needs no database. */
extern bool former_member_reports_standby(void);

/* Was this session's database replicated in the cluster that the server has left? */
extern bool database_was_replicated(void);

/* Before a commit.  Raises 25006 if an unfinished rejoin would delete what the transaction wrote. */
extern void refuse_write_during_rejoin(void);

/* Before a query.  Raises 25006 if it would read rows that an unfinished rejoin has yet to update. */
extern void refuse_read_during_rejoin(const PlannedStmt *plan);

#endif							/* QUORUM_REPORT_STANDBY_H */
