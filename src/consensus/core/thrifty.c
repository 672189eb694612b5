/*
 * thrifty.c
 *	  Thrifty quorums: decides which members the leader sends slots to at once, and which later.
 *
 * Process: consensus worker, tests.  Must never affect the outcome: any majority is a quorum, and a
 * member that is asked later is asked to accept the same values.
 *
 * A commit needs only a majority.  So the leader asks just enough voters to form one with itself,
 * in the order of the configuration, with witnesses last.  The other members are "spare".  They get
 * the same slots later, many in one message, which usually also says that the slots are chosen.
 * That costs one message, write and sync in all, instead of one for each commit.  Spare members are
 * asked when a slot has been the first undecided one for spare_delay_ms.  While slots are chosen
 * faster than that, no commit needs the spare members, and slots are held back HELD_DELAYS times as
 * long.
 *
 * No client should have to wait for this delay.  So for one election timeout, all members are asked
 * at once if:
 *	 - twice in a row, a slot was not chosen in time.  A disk, a link or a node is slow, possibly
 *	   the leader's own.  A single late slot may be due to a brief stall, so a voter is relied on
 *	   again as soon as it has accepted that slot;
 *	 - clients of other nodes write, or their reads have to wait for slots;
 *	 - a switchover begins.
 *
 * A member that is nearer than those of the quorum is always asked at once.  All members are asked
 * at once for a large value, and for a configuration, since a member that it removes receives
 * nothing afterwards.
 */
#include "paxos_internal.h"

#define HELD_SLOTS 256			/* limits how far a spare member falls behind */
#define HELD_DELAYS 4			/* chosen slots wait this many times spare_delay_ms */
#define FARTHER_MS 3			/* more than clock resolution and brief load explain */

void
thrifty_pause(PaxosCore *core)
{
	core->thrifty_from_ms = core->now_ms + core->settings.election_timeout_ms;
}

/*
 * Witnesses come last: if the leader fails, its possible successors should have the chosen slots.
 */
static bool
goes_before(const Peer *peer, const Peer *other)
{
	return peer->is_witness != other->is_witness ? other->is_witness : peer < other;
}

/*
 * A peer is spare if the voters that precede it form a quorum with this node.  Only voters count
 * that are responsive, have accepted the last late slot, and are not farther away than the peer.
 */
static bool
is_outside_quorum(const PaxosCore *core, const Peer *peer)
{
	uint32_t	voter_count = config_self_is_voter(core);

	for (uint32_t i = 0; i < core->config.member_count; i++)
	{
		const Peer *other = &core->peers[i];

		voter_count += (int) i != core->self_index && other->is_voter && other->link_up &&
			other->is_known && other->resends == 0 &&
			other->accepted_slot >= core->late_slot &&
			other->round_trip_ms <= peer->round_trip_ms + FARTHER_MS && goes_before(other, peer);
	}
	return voter_count >= config_quorum_size(core);
}

/* Does the peer have unsent slots that may be held back? */
static bool
may_wait(const PaxosCore *core, const Peer *peer)
{
	return core->spare_delay_ms > 0 && core->now_ms >= core->thrifty_from_ms && peer->grant.until_ms == 0 &&
		core->barrier_slot == 0 && peer->next_send_slot < core->next_slot &&
		core->next_slot - peer->next_send_slot < HELD_SLOTS &&
		peer->next_send_slot > core->large_slot && is_outside_quorum(core, peer);
}

static void
note_late(PaxosCore *core, PaxosSlot slot)
{
	if (core->was_late && slot != core->late_slot)	/* several spare members report the same slot */
		thrifty_pause(core);
	core->was_late = true;
	core->late_slot = slot;
}

/* Gives the first undecided slot spare_delay_ms from now to be chosen. */
static void
watch_open_slot(const PaxosCore *core, HeldSlots *held)
{
	held->open_slot = core->chosen_slot + 1 < core->next_slot ? core->chosen_slot + 1 : 0;
	held->open_until_ms = core->now_ms + core->spare_delay_ms;
}

/* Called at each flush.  Returns true if no slots should be sent to the peer yet. */
bool
thrifty_holds_back(PaxosCore *core, Peer *peer)
{
	HeldSlots	held = peer->held;

	/* The timers start over unless the slots are still held back at the end. */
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
thrifty_deadline(const Peer *peer)
{
	const HeldSlots *held = &peer->held;

	if (held->until_ms == 0)
		return UINT64_MAX;
	return held->open_slot != 0 ? min_u64(held->open_until_ms, held->until_ms) : held->until_ms;
}
