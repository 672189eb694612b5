/*
 * test_malformed_frames.c
 *	  Frames with wrong bytes under a right checksum, given to cores that work: none of them fails an assertion, loses memory or runs without end.
 *
 * What such a frame says may be a lie, so the logs may differ afterwards; links authenticate peers, that is not the core's business.  But a node that stops is
 * started again from its journal, and would stop again: no message of one member is to take the others out.
 */
#include <unistd.h>

#define CLUSTER_ITEMS 3000
#define CLUSTER_HAS_FORGED_BALLOTS

#include "consensus/core/crc32c.h"
#include "core_cluster.h"
#include "fuzz.h"
#include "random.h"

#define ROUNDS 100
#define ROUND_MS 150
#define WRONG_FRAMES_PER_MS 3
#define HEADER_BYTES 8
#define CRC_BYTES 4
#define LONGEST_ROUND_S 60

static uint64_t wrong_frames;
static uint64_t taken_frames;

static void
put_bytes(uint8_t *at, uint64_t number, int width)
{
	for (int i = 0; i < width; i++)
		at[i] = (uint8_t) (number >> (8 * (width - 1 - i)));
}

/* Numbers that are at the edge of something; small ones are slots, counts and node ids. */
static uint64_t
draw_number(void)
{
	static const uint64_t edges[] = {0, 1, 2, 3, 4, 5, 63, 64, 65, 255, 256, 4095, 4096, 65535, UINT32_MAX, (UINT64_C(1) << 62) - 1, UINT64_C(1) << 62, UINT64_MAX};

	return random_chance(50) ? edges[random_below(sizeof(edges) / sizeof(edges[0]))] : random_below(300);
}

static void
make_wrong(uint8_t *frame, size_t length)
{
	size_t		fields = length - HEADER_BYTES - CRC_BYTES;

	if (random_chance(10))
		frame[3] = (uint8_t) (1 + random_below(PAXOS_MESSAGE_TYPE_END - 1));
	for (uint32_t i = random_below(3) + 1; i > 0 && fields > 0; i--)
	{
		int			width = random_chance(60) && fields >= 8 ? 8 : random_chance(50) && fields >= 4 ? 4 : 1;

		put_bytes(frame + HEADER_BYTES + random_below((uint32_t) (fields - (size_t) width + 1)), draw_number(), width);
	}
	put_bytes(frame + length - CRC_BYTES, crc32c_compute(frame, length - CRC_BYTES), CRC_BYTES);
}

static void
give_wrong_frame(const Frame *original)
{
	uint32_t	to = random_chance(70) ? original->to : 1 + random_below(3);
	uint32_t	from = random_chance(80) ? original->from : 1 + random_below(CLUSTER_NODES);
	Node	   *node = &cluster.nodes[to];
	uint8_t    *frame = malloc(original->length);
	const char *why;
	const PaxosMessage *message;

	memcpy(frame, original->bytes, original->length);
	make_wrong(frame, original->length);
	wrong_frames++;
	message = node->core != NULL && from != to ? paxos_message_decode(node->core, frame, original->length, &why) : NULL;
	if (message != NULL)
	{
		taken_frames++;
		step(to, (PaxosEvent) {.type = PAXOS_EVENT_MESSAGE, .peer_id = from, .message = message});
	}
	free(frame);
}

static void
one_round(void)
{
	start_cluster(3, 64);
	cluster.random = random_bits();
	for (int ms = 0; ms < ROUND_MS; ms++)
	{
		if (random_chance(30))
			propose(1 + random_below(3), "a value");
		for (int i = 0; i < WRONG_FRAMES_PER_MS && cluster.frame_count > 0; i++)
			give_wrong_frame(&cluster.frames[random_below((uint32_t) cluster.frame_count)]);
		run(1);
	}
	stop_cluster();
}

int
main(void)
{
	random_seed(fuzz_begin("wrong frames"));
	for (int round = 0; round < ROUNDS || fuzz_goes_on(); round++)
	{
		alarm(LONGEST_ROUND_S); /* a loop without end ends the program */
		one_round();
	}
	printf("# %llu wrong frames, of which %llu were taken\n", (unsigned long long) wrong_frames, (unsigned long long) taken_frames);
	ok(taken_frames > 0, "no frame with wrong bytes stops a core");
	return tap_done();
}
