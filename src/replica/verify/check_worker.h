/*
 * check_worker.h
 *	  The background worker that sums tables up, and proposes checks on the leader.
 */
#ifndef QUORUM_CHECK_WORKER_H
#define QUORUM_CHECK_WORKER_H

#include "postgres.h"

#include "log/entries/writeset.h"

extern PGDLLEXPORT void quorum_check_worker_main(Datum argument);

/* ---- check_apply.c ---- */

/* TABLE_CHECK, CHECK_RESULT, TABLE_COMPARE. */
extern void check_apply_operation(WriteSetReader *reader, WriteSetOperation operation, uint64 table_id, uint64 log_index,
								  uint32 origin_node);

#endif							/* QUORUM_CHECK_WORKER_H */
