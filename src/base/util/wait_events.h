/*
 * wait_events.h
 *	  The wait events of pg_quorum, as shown in pg_stat_activity.
 *
 * PostgreSQL 15 and 16 show "Extension" for all of them.  From 17 on each has its own name, defined
 * in wait_events.c and explained in docs/MONITORING.md.
 */
#ifndef QUORUM_WAIT_EVENTS_H
#define QUORUM_WAIT_EVENTS_H

#include "postgres.h"

typedef enum QuorumWait
{
	/* client backends */
	WAIT_QUORUM,				/* the quorum's decision on a transaction */
	WAIT_TURN,					/* commit order: earlier entries in the log */
	WAIT_PROPOSAL_SLOT,			/* a free slot in the proposal queue */
	WAIT_FLOW_CONTROL,			/* no replica keeps up */
	WAIT_CONFIRMATION,			/* replicas that apply the transaction's DDL */
	WAIT_READ,					/* apply of the commits acknowledged before a statement */
	WAIT_ROW,					/* the writers of a row on other nodes */
	WAIT_LOCK_SERVICE,			/* a lock, a message or a setting of the cluster */
	WAIT_WRITER,				/* an election in single-primary mode */
	WAIT_MEMBERSHIP,			/* a change of members */
	WAIT_TABLE_CHECK,			/* the comparison of tables on all nodes */
	WAIT_OTHER_NODE,			/* another server's answer to a query */
	WAIT_TABLE_COPY,			/* the node that copies this one's tables */
	WAIT_SLOTS,					/* the slots worker, or the release of a slot */
	WAIT_PEER_STREAM,			/* another node's next message */

	/* idle workers */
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

/*
 * Returns the event code for WaitLatch() and similar.  The first call for an event looks it up, so
 * do not call this in a signal handler or critical section.
 */
extern uint32 quorum_wait(QuorumWait wait);

#endif							/* QUORUM_WAIT_EVENTS_H */
