/*
 * slow_readers.c
 *	  On each node a client backend that reads under the lease, and may stand still between any two of its steps (rule 12 of consensus/core/lease.c).
 *
 * It does what ipc/reads/read_lease.c does: it looks at the lease, then at the index beside it, then at the
 * clock.  Its pauses follow from the seed and the step alone, so that the schedule is the same with and
 * without it.
 *
 * Invariant
 *	1. stale_slow_reader: whoever finds the lease valid in the end has an index that covers all that was seen before he began.
 */
#include "sim.h"

static void
look_at_lease(SimSlowReader *reader, const SimNode *node)
{
	reader->until_ms = node->read_state.lease_until_ms;
}

static void
look_at_index(SimSlowReader *reader, const SimNode *node)
{
	reader->index = node->lease_index;
}

static void
look_at_clock(Sim *sim, const SimSlowReader *reader, const SimNode *node)
{
	if (sim_node_clock(sim, node) >= reader->until_ms)
		return;
	sim->slow_reads++;
	sim_check(sim, reader->index >= reader->floor, "stale_slow_reader", "read index is below what was seen before", reader->index, reader->floor);
}

static void
take_step(Sim *sim, SimSlowReader *reader, const SimNode *node)
{
	switch (reader->steps_done++)
	{
		case 0:
			reader->floor = sim->read_floor;
			look_at_lease(reader, node);
			break;
		case 1:
			look_at_index(reader, node);
			break;
		default:
			look_at_clock(sim, reader, node);
			reader->steps_done = 0;
	}
}

/* After each event.  A node that starts anew ends its clients. */
void
sim_slow_readers_go_on(Sim *sim)
{
	uint64_t	chance = sim_mix(sim->seed, sim->steps);
	SimNode    *node = &sim->nodes[1 + chance % SIM_MAX_NODES];
	SimSlowReader *reader = &node->slow_reader;

	if (!node->alive)
		return;
	if (reader->life != node->life)
		*reader = (SimSlowReader) {.life = node->life};
	take_step(sim, reader, node);
}
