/*
 * writer.h
 *	  Where the cluster has one writer (ipc/office.h): what a session is told of it, and whether its transaction may commit.  Process: client backends, and
 *	  whoever else writes through the server's executor.
 */
#ifndef QUORUM_WRITER_H
#define QUORUM_WRITER_H

#include "postgres.h"

#include "base/util/compat.h"

/* Call in _PG_init, last: its hooks come before all others, since they say whether the transaction is one that writes. */
extern void writer_init(void);

/* After a server start, waits up to three seconds until the node has read its journal and looked for a quorum. */
extern void writer_await_start(void);

/* Is it that one node at a time takes writes, and this transaction began where it was this one? */
extern bool writer_is_one(void);

/* The leader term in which such a transaction began; otherwise 0. */
extern uint64 writer_term(void);

/* Does each node take writes? */
extern bool writer_is_each_node(void);

/* Before the transaction's first change of a replicated row: 25006, with the writer's address, if this node is not the writer. */
extern void writer_check(void);

/* 25006 for LISTEN and NOTIFY where the cluster has one writer and this node is not it: they would meet nobody. */
extern void writer_check_channel(const char *statement);

/*
 * Before the transaction is proposed.  True: its write set is to list OFFICE_KEY as read, with that base.  40001 if the writer has changed since it began.
 */
extern bool writer_enter_gate(uint64 *base);

/* It was proposed, and is given up: its locks don't protect it any more. */
extern void writer_give_up(void);

/* What this session asks for may change the writer: it is not ended for that before its transaction has. */
extern void writer_outlive_change(void);

/* At the end of the transaction. */
extern void writer_leave_gate(void);

/* 40001: that is why it was not committed. */
pg_noreturn extern void writer_report_change(void);

/* "node "n1", host=… port=…"; NULL: nobody leads. */
extern char *writer_address(void);

#endif							/* QUORUM_WRITER_H */
