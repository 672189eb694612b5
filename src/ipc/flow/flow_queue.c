/*
 * flow_queue.c
 *	  See flow_queue.h.
 */
#include "ipc/flow/flow_queue.h"

#define LARGE_SECONDS 0.1		/* a commit is large if it uses up the rate for longer */
#define LARGE_COST 2000			/* and costs more than this, however low the rate is */
#define SAVED_SECONDS 0.05		/* an idle lane saves up this much, so that short bursts pass */
#define LARGE_STALL_US (2000 * (int64_t) FLOW_LONGEST_WAIT_MS)	/* the largest debt, at half the rate */

static double
least(double a, double b)
{
	return a < b ? a : b;
}

static double
most(double a, double b)
{
	return a > b ? a : b;
}

static double
room_of(const FlowQueue *queue, const FlowLane *lane)
{
	return most(0, lane->charged + queue->rate * SAVED_SECONDS - lane->served);
}

static void
serve(FlowQueue *queue, int64_t now_us)
{
	FlowLane   *small = &queue->lanes[0];
	FlowLane   *large = &queue->lanes[FLOW_LARGE_LANE];
	double		budget;
	double		for_small;

	/* Callers read the clock before they get the lock, so their times may be out of order. */
	if (now_us < queue->served_us)
		now_us = queue->served_us;
	budget = queue->rate * (double) (now_us - queue->served_us) / 1e6;
	queue->served_us = now_us;
	if (now_us - queue->rate_set_us > FLOW_RATE_LIFETIME_US)
		queue->rate = 0;
	if (queue->rate == 0)
	{
		small->served = small->charged;
		large->served = large->charged;
		return;
	}

	/* Each lane gets half, and whatever the other one cannot use. */
	for_small = least(room_of(queue, small), most(budget / 2, budget - room_of(queue, large)));
	small->served += for_small;
	large->served += least(room_of(queue, large), budget - for_small);
}

void
flow_queue_set_rate(FlowQueue *queue, int64_t now_us, double rate)
{
	serve(queue, now_us);
	queue->rate = rate;
	queue->rate_set_us = now_us;
}

void
flow_queue_charge(FlowQueue *queue, FlowTicket ticket, double cost)
{
	FlowLane   *lane = &queue->lanes[ticket.lane];
	double		start = ticket.lane == FLOW_LARGE_LANE ? ticket.place : lane->served;
	double		full = start + queue->rate * FLOW_LONGEST_WAIT_MS / 1000;

	/* Neither a huge transaction nor a crowd that gave up waiting may leave an endless debt. */
	lane->charged = most(lane->charged, least(lane->charged + cost, full));
}

FlowTicket
flow_queue_enter(FlowQueue *queue, int64_t now_us, double cost)
{
	FlowTicket	ticket;

	serve(queue, now_us);
	ticket.lane = cost > most(queue->rate * LARGE_SECONDS, LARGE_COST) ? FLOW_LARGE_LANE : 0;
	ticket.place = queue->lanes[ticket.lane].charged;
	if (ticket.lane == FLOW_LARGE_LANE && ticket.place <= queue->lanes[ticket.lane].served)
		queue->large_passed_us = queue->served_us;
	flow_queue_charge(queue, ticket, cost);
	return ticket;
}

int64_t
flow_queue_wait_us(FlowQueue *queue, int64_t now_us, FlowTicket ticket)
{
	FlowLane   *lane = &queue->lanes[ticket.lane];
	double		ahead;

	serve(queue, now_us);
	if (ticket.lane == FLOW_LARGE_LANE)
	{
		/* If none has passed for so long, the debt is from canceled commits or from a higher rate. */
		if (queue->served_us - queue->large_passed_us > LARGE_STALL_US)
			lane->served = most(lane->served, ticket.place);
		if (ticket.place <= lane->served)
			queue->large_passed_us = queue->served_us;
	}

	/* With a rate of 0, serve() has let everything pass, so this does not divide by it. */
	ahead = ticket.place - lane->served;
	return ahead > 0 ? (int64_t) (ahead / queue->rate * 1e6) + 1 : 0;
}
