/*
 * log_order.h
 *	  A SERIALIZABLE reader on a follower requests log order; serializable.c says why.
 *	  Process: client backend.
 */
#ifndef QUORUM_LOG_ORDER_H
#define QUORUM_LOG_ORDER_H

/* After a successful read barrier, before the snapshot is taken.  May propose an entry. */
extern void log_order_before_snapshot(void);

#endif							/* QUORUM_LOG_ORDER_H */
