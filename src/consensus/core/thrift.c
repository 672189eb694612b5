/*
 * thrift.c
 *	  Which members the leader asks to accept at once, and which a moment later.
 *
 * Process: consensus worker, tests.  Must never decide anything: a quorum is one whoever is in it, and who is asked later is asked for the same.
 *
 * A commit needs a majority.  So the leader asks as many voters as make one with it, the first of its configuration that hold tables.  The others are spare: they get the same slots
 * later, many in one message, which mostly says as well that they are chosen.  That is one message, one write and one sync instead of one for each commit.  They are asked when a slot
 * has stayed the first open one for spare_delay_ms.  As long as slots are chosen in that time no commit needs them, and they wait HELD_DELAYS times as long.
 *
 * Nobody is to wait for that.  So all are asked at once, for an election timeout from then on, if
 *	- twice in a row a slot was not chosen in that time: a disk, a link or a node is slow, the leader's own perhaps.  Once may be a machine that stood still for a
 *	  moment: then a voter is counted on again as soon as it has that slot;
 *	- clients of other nodes write, or read what they have to wait for;
 *	- the leader is to hand over.
 * Who is nearer than those of the quorum is asked at once, too, as is everybody for a large value and for a configuration: who is removed by it hears nothing later.
 */
#include "paxos_internal.h"

#define HELD_SLOTS 256			/* no more are held back, so that a spare member is never far behind */
#define HELD_DELAYS 4			/* chosen slots are held back so many times spare_delay_ms */
#define FARTHER_MS 3			/* by more than the clock's steps and a busy moment explain */

void
thrift_pause(PaxosCore *core)
{
	core->thrifty_from_ms = core->now_ms + core->settings.election_timeout_ms;
}

/* Witnesses come last: if the leader dies, those who can follow it are to have what is chosen. */
static bool
goes_before(const Peer *peer, const Peer *other)
{
	return peer->is_witness != other->is_witness ? other->is_witness : peer < other;
}

/* Do the voters that go before it make a quorum with this node, and answer, and as soon as it would? */
static bool
is_spare(const PaxosCore *core, const Peer *peer)
{
	uint32_t	voter_count = config_self_is_voter(core);

	for (uint32_t i = 0; i < core->config.member_count; i++)
	{
		const Peer *other = &core->peers[i];

		voter_count += (int) i != core->self_index && other->is_voter && other->link_up && other->is_known && other->resends == 0 &&
			other->accepted_slot >= core->late_slot && other->round_trip_ms <= peer->round_trip_ms + FARTHER_MS && goes_before(other, peer);
	}
	return voter_count >= config_quorum_size(core);
}

/* Are there slots that it lacks, and may get later? */
static bool
may_wait(const PaxosCore *core, const Peer *peer)
{
	return core->spare_delay_ms > 0 && core->now_ms >= core->thrifty_from_ms && core->barrier_slot == 0 &&
		peer->next_send_slot < core->next_slot && core->next_slot - peer->next_send_slot < HELD_SLOTS && peer->next_send_slot > core->large_slot &&
		is_spare(core, peer);
}

static void
note_late(PaxosCore *core, PaxosSlot slot)
{
	if (core->was_late && slot != core->late_slot)	/* several spare members find the same one */
		thrift_pause(core);
	core->was_late = true;
	core->late_slot = slot;
}

/* The first open slot has spare_delay_ms from now on. */
static void
watch_open_slot(const PaxosCore *core, HeldSlots *held)
{
	held->open_slot = core->chosen_slot + 1 < core->next_slot ? core->chosen_slot + 1 : 0;
	held->open_until_ms = core->now_ms + core->spare_delay_ms;
}

/* Asked at each flush, before slots are sent to it. */
bool
thrift_holds_back(PaxosCore *core, Peer *peer)
{
	HeldSlots	held = peer->held;

	peer->held = (HeldSlots) {0};
	if (held.open_slot != 0 && held.open_slot <= core->chosen_slot)
		core->was_late = false;
	if (!may_wait(core, peer))
		return false;
	if (held.until_ms == 0)
		held.until_ms = core->now_ms + HELD_DELAYS * (uint64_t) core->spare_delay_ms;
	if (held.open_slot <= core->chosen_slot)
		watch_open_slot(core, &held);
	if (held.open_slot != 0 && core->now_ms >= held.open_until_ms)
	{
		note_late(core, held.open_slot);
		return false;
	}
	if (core->now_ms >= held.until_ms)
		return false;
	peer->held = held;
	return true;
}

uint64_t
thrift_deadline(const Peer *peer)
{
	const HeldSlots *held = &peer->held;

	if (held->until_ms == 0)
		return UINT64_MAX;
	return held->open_slot != 0 ? min_u64(held->open_until_ms, held->until_ms) : held->until_ms;
}
