/*
 * test_claim_queue.c
 *	  The rules of the leader's queue of claims, and frames with wrong bytes.
 */
#include <string.h>

#include "consensus/claim_queue.h"
#include "consensus/core/crc32c.h"
#include "fuzz.h"
#include "random.h"
#include "tap.h"

#define SILENCE_MS 1000
#define NODES 5
#define FUZZ_ROUNDS 5000

static ClaimQueue queue;
static uint64_t now_ms;

/* Each claim is {ticket, hash, backend, state}. */
#define LIST(node_id, ...) \
	send_list(node_id, (RowClaim[]) {__VA_ARGS__}, sizeof((RowClaim[]) {__VA_ARGS__}) / sizeof(RowClaim))

static void
send_list(uint32_t node_id, const RowClaim *claims, int count)
{
	ClaimList	list = {.count = count};

	for (int i = 0; i < count; i++)
		list.claims[i] = claims[i];
	claim_queue_take_list(&queue, node_id, &list, now_ms + SILENCE_MS);
	(void) claim_queue_decide(&queue, now_ms);
}

/* The node's answer, with Q for each queued claim and H for each held one. */
static bool
is_told(uint32_t node_id, const char *expected)
{
	ClaimList	answer;
	char		states[NODE_CLAIMS + 1] = {0};

	(void) claim_queue_answer(&queue, node_id, &answer);
	for (int i = 0; i < answer.count; i++)
		states[i] = answer.claims[i].state == CLAIM_HELD ? 'H' : 'Q';
	return strcmp(states, expected) == 0;
}

static void
nodes_take_turns(void)
{
	queue.count = 0;
	LIST(1, {1, 7, 1, CLAIM_ASKED});
	ok(is_told(1, "H") && is_told(1, ""), "a free key is granted, once");
	LIST(1, {1, 7, 1, CLAIM_ASKED});
	ok(is_told(1, "H"), "a lost answer is repeated");
	LIST(2, {1, 7, 1, CLAIM_ASKED}, {2, 8, 2, CLAIM_ASKED});
	ok(is_told(2, "QH"), "another node waits for that key only");
	LIST(1, {1, 7, 1, CLAIM_HELD}, {2, 7, 2, CLAIM_ASKED});
	ok(is_told(1, "Q"), "the holder's node does not overtake it");
	LIST(2, {1, 7, 1, CLAIM_QUEUED}, {3, 7, 3, CLAIM_ASKED});
	LIST(1, {2, 7, 2, CLAIM_QUEUED});
	ok(is_told(2, "HH") && is_told(1, ""), "the next node gets all its claims of the key");
	now_ms += SILENCE_MS - 1;
	LIST(1, {2, 7, 2, CLAIM_QUEUED});
	ok(is_told(1, ""), "a silent node keeps the key for a while");
	ok(claim_queue_decide(&queue, ++now_ms) && is_told(1, "H"), "and then loses it");

	queue.count = 0;
	LIST(1, {1, 7, 1, CLAIM_HELD});
	LIST(2, {1, 7, 1, CLAIM_QUEUED});
	ok(is_told(1, "") && is_told(2, ""), "a new leader learns who holds a key");
}

static void
deadlocks_are_granted(void)
{
	queue.count = 0;
	LIST(3, {1, 9, 1, CLAIM_HELD});
	LIST(2, {1, 8, 1, CLAIM_HELD}, {2, 9, 1, CLAIM_ASKED});
	LIST(1, {1, 7, 1, CLAIM_HELD}, {2, 8, 1, CLAIM_ASKED});
	LIST(3, {1, 9, 1, CLAIM_HELD}, {2, 7, 2, CLAIM_ASKED});
	ok(is_told(1, "Q") && is_told(2, "Q") && is_told(3, "Q"), "a chain of waits is no deadlock");
	LIST(3, {1, 9, 1, CLAIM_HELD}, {3, 7, 1, CLAIM_ASKED});
	ok(is_told(1, "H") && is_told(2, "H") && is_told(3, "H"), "a cycle is");
}

static size_t
draw_frame(uint8_t *frame, ClaimList *list)
{
	list->index = random_bits();
	list->count = (int) random_below(random_chance(90) ? 8 : NODE_CLAIMS + 1);
	for (int i = 0; i < list->count; i++)
		list->claims[i] = (RowClaim) {random_below(200), random_below(8), random_below(4), random_below(3)};
	return claim_frame_write(CLAIM_FRAME_LIST, list, frame);
}

/* A frame with a wrong byte or length is refused.  With a right checksum, it may be a lie, but does no harm. */
static void
wrong_frames_do_no_harm(void)
{
	static uint8_t frame[CLAIM_FRAME_BYTES(NODE_CLAIMS + 2)];
	static ClaimList sent;
	static ClaimList list;
	int			taken = 0;

	for (int round = 0; round < FUZZ_ROUNDS || fuzz_goes_on(); round++)
	{
		size_t		length = draw_frame(frame, &sent);
		uint8_t    *copy;

		ok_quietly(claim_frame_read(frame, length, &list) == CLAIM_FRAME_LIST && list.index == sent.index &&
				   list.count == sent.count && memcmp(list.claims, sent.claims, list.count * sizeof(RowClaim)) == 0,
				   "a frame is read as it was written");
		ok_quietly(claim_frame_read(frame, length - 1, &list) == CLAIM_FRAME_MALFORMED, "a short frame is refused");
		frame[random_below((uint32_t) length)] ^= (uint8_t) (1 + random_below(255));
		ok_quietly(claim_frame_read(frame, length, &list) == CLAIM_FRAME_MALFORMED, "a wrong byte is noticed");

		if (random_chance(20))
			length = random_chance(50) ? 4 + random_below(sizeof(frame) - 4) : CLAIM_FRAME_BYTES(NODE_CLAIMS + 1);
		for (int i = 0; i < 4; i++)
			frame[length - 1 - i] = (uint8_t) (crc32c_compute(frame, length - 4) >> (8 * i));
		copy = memcpy(malloc(length), frame, length);	/* so that a sanitizer sees a read past the end */
		if (claim_frame_read(copy, length, &list) != CLAIM_FRAME_MALFORMED)
		{
			taken++;
			ok_quietly(length == CLAIM_FRAME_BYTES(list.count) && list.count <= NODE_CLAIMS, "the length is exact");
			send_list(1 + random_below(NODES), list.claims, list.count);
			(void) claim_queue_answer(&queue, 1 + random_below(NODES), &list);
		}
		free(copy);
		now_ms += random_below(50);
	}
	ok(taken > FUZZ_ROUNDS / 4, "many wrong frames have reached the queue");
	ok(claim_queue_decide(&queue, now_ms + SILENCE_MS) && queue.count == 0, "nothing of them stays");
}

static void
a_full_queue_takes_claims_later(void)
{
	RowClaim	claims[NODE_CLAIMS];

	queue.count = 0;
	for (int i = 0; i < NODE_CLAIMS; i++)
		claims[i] = (RowClaim) {i, 7, i + 1, CLAIM_ASKED};
	for (uint32_t node_id = 2; queue.count < QUEUED_CLAIMS; node_id++)
		send_list(node_id, claims, NODE_CLAIMS);
	LIST(1, {1, 8, 1, CLAIM_ASKED});
	ok(is_told(1, ""), "a full queue takes no claim");
	send_list(2, claims, 0);
	LIST(1, {1, 8, 1, CLAIM_ASKED});
	ok(is_told(1, "H"), "until there is room");
}

int
main(void)
{
	random_seed(fuzz_begin("claims"));
	nodes_take_turns();
	deadlocks_are_granted();
	a_full_queue_takes_claims_later();
	wrong_frames_do_no_harm();
	return tap_done();
}
