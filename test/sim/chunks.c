/*
 * chunks.c
 *	  Large transactions: groups of chunks and the last entry that names them, and a host that keeps its log for them.
 *
 * To the core they are values like any others.  What is put to the test is the rule by which every host finds the same groups (log/entries/chunk_groups.h, the product's own
 * code), and up to where it may make a log state.  A node applies behind what it has delivered, and a crash throws back what it has applied.
 *
 * Invariants
 *	 1. verdicts_agree: whether a last entry has all of its chunks is the same on all nodes, whatever log state they began with.
 *	 2. pieces_are_held: whoever applies a last entry that has them all holds each chunk behind its log state.
 *	 3. state_leads_on: of a donor's log there is a state from which it leads on to the tables that it gives away.
 */
#include "sim.h"

#define MARK "a piece"			/* with its zero byte: no other value has that behind its stamp */
#define MARK_BYTES 8
#define STAMP_BYTES 8

typedef enum ChunkKind
{
	CHUNK,
	GIVEN_UP,
	LAST
} ChunkKind;

typedef struct ChunkValue
{
	uint64_t	stamp;
	char		mark[MARK_BYTES];
	ChunkKind	kind;
	uint32_t	number;			/* of the chunk; of the last entry: how many there are */
	uint64_t	group;
	PaxosSlot	slots[SIM_MAX_PIECES];	/* of the last entry: where they are */
} ChunkValue;

static bool
read_chunk(const SimValue *value, ChunkValue *piece)
{
	if (value->kind != PAXOS_VALUE_DATA || value->length != sizeof(ChunkValue))
		return false;
	memcpy(piece, value->bytes, sizeof(ChunkValue));
	return memcmp(piece->mark, MARK, MARK_BYTES) == 0;
}

/* ---- clients ---- */

static bool
propose(Sim *sim, SimNode *node, ChunkKind kind, uint32_t number)
{
	ChunkValue	piece = {.stamp = sim_random(sim), .mark = MARK, .kind = kind, .number = number, .group = node->bulk.group};
	SimInput	input = {.kind = SIM_INPUT_PROPOSAL, .value_kind = PAXOS_VALUE_DATA, .length = sizeof(ChunkValue)};

	if (kind == LAST)
		memcpy(piece.slots, node->bulk.slots, sizeof(piece.slots));
	input.bytes = malloc(input.length);
	memcpy(input.bytes, &piece, sizeof(ChunkValue));
	if (sim_node_input(sim, node, input))
		return true;
	free(input.bytes);
	return false;
}

/* The next step of the node's large transaction, or of a new one. */
void
sim_bulk_next(Sim *sim, SimNode *node)
{
	SimBulk    *bulk = &node->bulk;

	if (bulk->group == 0 || bulk->incarnation != node->incarnation)
		*bulk = (SimBulk) {.group = sim_random(sim) | 1, .incarnation = node->incarnation, .wanted = 1 + (uint32_t) sim_below(sim, SIM_MAX_PIECES)};
	if (bulk->proposed > 0 && sim_chance(sim, SIM_MILLION / 30))
	{
		if (sim_chance(sim, SIM_MILLION / 2))
			(void) propose(sim, node, GIVEN_UP, 0);
		bulk->group = 0;		/* or it was killed, and says nothing */
	}
	else if (bulk->proposed < bulk->wanted)
		bulk->proposed += propose(sim, node, CHUNK, bulk->proposed);
	else if (bulk->chosen == bulk->wanted && propose(sim, node, LAST, bulk->wanted))
		bulk->group = 0;
}

/* ---- every node's view of the log ---- */

/* False: it is a last entry without its chunks. */
bool
sim_chunks_take(ChunkGroups *groups, PaxosSlot slot, const SimValue *value)
{
	ChunkValue	piece;
	ChunkGroupId id;

	chunk_groups_pass(groups, value->id.origin, value->id.incarnation, value->length);
	if (!read_chunk(value, &piece))
		return true;
	id = (ChunkGroupId) {value->id.origin, value->id.incarnation, piece.group};
	if (piece.kind == CHUNK)
		(void) chunk_groups_add(groups, id, slot);
	else if (piece.kind == GIVEN_UP)
		chunk_groups_cancel(groups, id);
	else
		return chunk_groups_end(groups, id, piece.number) != 0;
	return true;
}

static void
note_own_chunk(SimNode *node, PaxosSlot slot, const SimValue *value)
{
	ChunkValue	piece;
	SimBulk    *bulk = &node->bulk;

	if (value->id.origin != node->id || value->id.incarnation != node->incarnation || !read_chunk(value, &piece) ||
		piece.kind != CHUNK || piece.group != bulk->group)
		return;
	bulk->slots[piece.number] = slot;
	bulk->chosen++;
}

static void
apply(Sim *sim, SimNode *node, PaxosSlot slot)
{
	const SimSlot *state = sim_slot(sim, slot);
	ChunkValue	piece;

	if (!state->has_pieces || state->duplicate || !read_chunk(&sim->values[state->chosen_value], &piece) || piece.kind != LAST)
		return;
	sim->bulk_applied++;
	for (uint32_t i = 0; i < piece.number; i++)
		sim_check(sim, piece.slots[i] > sim_base_slot(node) && sim_journal_last(node, piece.slots[i]) != NULL, "pieces_are_held",
				  "a piece is gone; its slot, that of its last entry", piece.slots[i], slot);
}

static void
apply_up_to(Sim *sim, SimNode *node, PaxosSlot slot)
{
	while (node->applied < slot)
		apply(sim, node, ++node->applied);
}

/* The slot was delivered, and is no duplicate (value 0: nobody proposed it). */
void
sim_chunks_delivered(Sim *sim, SimNode *node, PaxosSlot slot, uint32_t value)
{
	SimSlot    *state = sim_slot(sim, slot);
	bool		has_pieces = sim_chunks_take(&node->pieces, slot, &sim->values[value]);

	sim_check(sim, !state->is_judged || state->has_pieces == has_pieces, "verdicts_agree", "slot and node", slot, node->id);
	state->is_judged = true;
	state->has_pieces = has_pieces;
	note_own_chunk(node, slot, &sim->values[value]);
}

/* Sometimes, after a delivery. */
void
sim_apply_some(Sim *sim, SimNode *node)
{
	if (node->delivered > node->applied && sim_chance(sim, SIM_MILLION / 3))
		apply_up_to(sim, node, node->applied + 1 + sim_below(sim, node->delivered - node->applied));
}

/* Where its tables are when they are asked for.  Mostly it has had the time to apply all that it has. */
PaxosSlot
sim_tables_slot(Sim *sim, SimNode *node)
{
	if (sim_chance(sim, SIM_MILLION * 3 / 4))
		apply_up_to(sim, node, node->delivered);
	return node->applied;
}

/* ---- log states ---- */

static PaxosSlot
state_slot_of(const ChunkGroups *groups, PaxosSlot slot)
{
	PaxosSlot	first_piece = chunk_groups_first_index(groups);

	return first_piece != 0 ? first_piece - 1 : slot;
}

/* Up to where the host may make a log state; what it has applied by then is durable. */
PaxosSlot
sim_state_target(SimNode *node)
{
	if (node->applied < node->next_target_at || node->applied > node->delivered)
		return node->state_target;
	node->state_target = node->next_target;
	node->next_target = state_slot_of(&node->pieces, node->delivered);
	node->next_target_at = node->delivered;
	if (node->applied == node->next_target_at)
		node->state_target = node->next_target;
	return node->state_target;
}

void
sim_make_applied_durable(SimNode *node)
{
	node->applied_durable = node->applied;
}

/* At its start: tables as a crash left them, groups as the log state has them (NULL: none). */
void
sim_chunks_restart(SimNode *node, const ChunkGroups *groups)
{
	memset(&node->pieces, 0, sizeof(node->pieces));
	if (groups != NULL)
		node->pieces = *groups;
	node->applied = node->applied_durable;
	node->state_target = node->next_target = node->next_target_at = 0;
}

/* With tables as of `slot`: a base that the log leads on from.  `base` is that of the slot itself. */
PaxosSlot
sim_state_for_tables(const ChunkGroups *groups_at_slot, PaxosSlot slot)
{
	return state_slot_of(groups_at_slot, slot);
}
