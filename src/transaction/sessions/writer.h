/*
 * writer.h
 *	  Single-primary mode (ipc/proposals/leader_term.h): what a session reports about the primary,
 *	  and whether its transaction may commit.  Runs in every process that writes through the
 *	  executor.
 */
#ifndef QUORUM_WRITER_H
#define QUORUM_WRITER_H

#include "postgres.h"

#include "access/xact.h"

#include "base/util/compat.h"

/* Call in _PG_init().  Installs the show hooks of in_hot_standby and transaction_read_only. */
extern void writer_init(void);

/* Does this session report in_hot_standby = on because its node is not the primary? */
extern bool writer_reports_standby(void);

/* After a server start, waits up to three seconds until the node has read its journal and looked for a quorum. */
extern void writer_await_start(void);

/* Is the cluster in single-primary mode, and was this node the primary when the transaction began? */
extern bool writer_is_single_primary(void);

/* For a worker of ours that is going to propose transactions, as a client does. */
extern void writer_act_as_client(void);

/* The leader term in which such a transaction began; otherwise 0. */
extern uint64 writer_term(void);

/* Is the cluster in multi-primary mode? */
extern bool writer_is_multi_primary(void);

/*
 * Call before the transaction's first change to a replicated row.  In single-primary mode, raises
 * SQLSTATE 25006 with the primary's address unless this node is the primary.
 */
extern void writer_check(void);

/*
 * In single-primary mode, rejects LISTEN and NOTIFY on other nodes with SQLSTATE 25006, because
 * listeners and notifications meet only on the primary.
 */
extern void writer_check_channel(const char *statement);

/*
 * Call before the transaction is proposed.  Returns true if its write set must list LEADER_TERM_KEY as
 * read at index *base.  Raises SQLSTATE 40001 if the primary has changed since it began.
 */
extern bool writer_begin_precommit(uint64 *base);

/* Call when a proposed transaction is abandoned, so that its locks no longer protect it. */
extern void writer_abandon_commit(void);

/* This session's request may change the primary.  Defers its termination until the transaction ends. */
extern void writer_outlive_change(void);

/* At the end of the session's first transaction, when the tag of its database can be read. */
extern void writer_end_login(void);

/* A step of the transaction callback: refuses a commit that a rejoin would undo. */
extern void writer_xact(XactEvent event);

/* At the end of the transaction. */
extern void writer_end_precommit(void);

/* Raises SQLSTATE 40001 because the primary has changed. */
pg_noreturn extern void writer_report_change(void);

/* Describes the leader, as in: node "n1", host=...  port=...  Returns NULL if there is none. */
extern char *writer_address(void);

#endif							/* QUORUM_WRITER_H */
