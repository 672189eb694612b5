/*
 * flow_queue.h
 *	  A token bucket that lets commits pass at a given rate, in order of arrival.
 *
 * A commit waits for the cost of those before it, not for its own.  So a lone commit never waits.
 * Small and large commits have a lane each, and the lanes share the rate equally while both are in
 * use: otherwise one batch job would stop all other sessions for seconds at a time.
 *
 * Pure: no PostgreSQL, no clock, no globals.
 */
#ifndef QUORUM_FLOW_QUEUE_H
#define QUORUM_FLOW_QUEUE_H

#include <stdint.h>

/* The cost of a log entry is its size in bytes plus this, for the work that every entry causes. */
#define FLOW_ENTRY_COST 200

/* A rate that is not set again for this long is lifted: the process that sets it may be gone. */
#define FLOW_RATE_LIFETIME_US INT64_C(1000000)

/* A commit is charged at most this much time of the rate, and so are all small ones together. */
#define FLOW_LONGEST_WAIT_MS 10000

typedef struct FlowLane
{
	double		charged;		/* total cost of the commits that have entered */
	double		served;			/* commits up to this point of "charged" may pass */
} FlowLane;

/* All zero at the beginning. */
typedef struct FlowQueue
{
	double		rate;			/* cost per second; 0: no limit */
	int64_t		rate_set_us;
	int64_t		served_us;
	int64_t		large_passed_us;	/* when the last large commit passed */
	FlowLane	lanes[2];		/* small commits, large ones */
} FlowQueue;

#define FLOW_LARGE_LANE 1

typedef struct FlowTicket
{
	int			lane;
	double		place;
} FlowTicket;

extern void flow_queue_set_rate(FlowQueue *queue, int64_t now_us, double rate);
extern FlowTicket flow_queue_enter(FlowQueue *queue, int64_t now_us, double cost);

/* The commit has turned out to cost this much more. */
extern void flow_queue_charge(FlowQueue *queue, FlowTicket ticket, double cost);

/* How much longer the commit has to wait, at least, unless the rate changes.  0: it may pass. */
extern int64_t flow_queue_wait_us(FlowQueue *queue, int64_t now_us, FlowTicket ticket);

#endif							/* QUORUM_FLOW_QUEUE_H */
