/*
 * wait_events.h
 *	  What processes of pg_quorum wait for, as pg_stat_activity names it.
 *
 * PostgreSQL 15 and 16 show "Extension" for all of them; from 17 on each has its name, which wait_events.c gives and docs/MONITORING.md explains.
 */
#ifndef QUORUM_WAIT_EVENTS_H
#define QUORUM_WAIT_EVENTS_H

#include "postgres.h"

typedef enum QuorumWait
{
	/* client backends */
	WAIT_QUORUM,				/* the others' agreement to a transaction */
	WAIT_TURN,					/* entries before it in the log */
	WAIT_PROPOSAL_SLOT,			/* too many others wait for the quorum */
	WAIT_FLOW_CONTROL,			/* no replica keeps up */
	WAIT_CONFIRMATION,			/* replicas that apply the transaction's DDL */
	WAIT_READ,					/* all that was acknowledged before a statement */
	WAIT_LOCK_SERVICE,			/* a lock, a message or a setting of the cluster */
	WAIT_WRITER,				/* an election, where one node takes the writes */
	WAIT_MEMBERSHIP,			/* a change of members */
	WAIT_TABLE_CHECK,			/* the comparison of tables on all nodes */
	WAIT_OTHER_NODE,			/* another server's answer to a query */
	WAIT_TABLE_COPY,			/* the node that copies this one's tables */
	WAIT_SLOTS,					/* the slots worker, or the release of a slot */
	WAIT_PEER_STREAM,			/* another node's next message */

	/* workers that have nothing to do */
	WAIT_CONSENSUS_MAIN,
	WAIT_APPLY_MAIN,
	WAIT_LOCK_WATCHER_MAIN,
	WAIT_COMPACTOR_MAIN,
	WAIT_CHECK_MAIN,
	WAIT_KEEPER_MAIN,
	WAIT_SLOTS_MAIN,

	/* disk */
	WAIT_JOURNAL_WRITE,
	WAIT_JOURNAL_SYNC,
	WAIT_LOG_IO,
	WAIT_COUNT
} QuorumWait;

/* For WaitLatch() and its like.  Not in a signal handler or a critical section: the first call of a process for an event looks it up. */
extern uint32 quorum_wait(QuorumWait wait);

#endif							/* QUORUM_WAIT_EVENTS_H */
