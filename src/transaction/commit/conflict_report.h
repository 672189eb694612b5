/*
 * conflict_report.h
 *	  What a transaction is told that lost.  Process: client backend, before the transaction's abort.
 */
#ifndef QUORUM_CONFLICT_REPORT_H
#define QUORUM_CONFLICT_REPORT_H

#include "postgres.h"

#include "base/util/compat.h"
#include "log/entries/certifier.h"
#include "log/entries/token_rows.h"

/* Raises the error that the verdict over this transaction's entry calls for, and keeps a conflict for quorum.conflicts. */
pg_noreturn extern void conflict_report(uint64 log_index, const CertifierVerdict *verdict);

/* Nothing of the transaction was proposed: one with its token has been committed, or given up. */
pg_noreturn extern void conflict_report_token(const TokenRow *row);

/* Nothing of the transaction was proposed: the lock watcher has doomed it (ipc/proposals/abort_marks.h). */
pg_noreturn extern void conflict_report_in_the_way(void);

#endif							/* QUORUM_CONFLICT_REPORT_H */
