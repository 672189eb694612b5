/*
 * check_worker.h
 *	  The background worker that sums tables up, and proposes checks on the leader.
 */
#ifndef QUORUM_CHECK_WORKER_H
#define QUORUM_CHECK_WORKER_H

#include "postgres.h"

#include "base/node/database_visit.h"
#include "log/entries/writeset.h"

extern PGDLLEXPORT void quorum_check_worker_main(Datum argument);
extern PGDLLEXPORT void quorum_visitor_main(Datum argument);

/*
 * For a visitor.  The second does the job that is on offer, reports results, and begins a check if
 * the visit allows it.  It returns false if a result could not be reported.
 */
extern void check_worker_connect(void);
extern bool check_worker_visit(DatabaseVisit *visit);

/* ---- check_apply.c ---- */

/* TABLE_CHECK, CHECK_RESULT, TABLE_COMPARE. */
extern void check_apply_operation(WriteSetReader *reader, WriteSetOperation operation, uint64 table_id, uint64 log_index,
								  uint32 origin_node);

#endif							/* QUORUM_CHECK_WORKER_H */
