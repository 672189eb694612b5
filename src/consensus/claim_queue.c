/*
 * claim_queue.c
 *	  Decides which node may write a hot row next; claim_queue.h has the rules.
 *
 * Process: consensus worker, tests.
 */
#include "consensus/claim_queue.h"
#include "consensus/core/crc32c.h"

#define FRAME_MAGIC 0x5143
#define FRAME_VERSION 1
#define CRC_BYTES 4
#define LONGEST_CYCLE 8

/* ---- the queue ---- */

void
claim_queue_take_list(ClaimQueue *queue, uint32_t node_id, const ClaimList *list, uint64_t expires_ms)
{
	/* Rule 5: what is not renewed below has ended. */
	for (int i = 0; i < queue->count; i++)
		if (queue->entries[i].node_id == node_id)
			queue->entries[i].expires_ms = 0;
	for (const RowClaim *claim = list->claims; claim < list->claims + list->count; claim++)
	{
		QueuedClaim *entry = queue->entries;
		QueuedClaim *end = entry + queue->count;
		bool		is_held;

		while (entry < end && (entry->node_id != node_id || entry->claim.ticket != claim->ticket))
			entry++;
		if (entry == queue->entries + QUEUED_CLAIMS)
			continue;

		/* Rule 3.  The list may also have crossed a grant, which rule 1 then repeats. */
		is_held = claim->state == CLAIM_HELD || (entry < end && entry->claim.state == CLAIM_HELD);
		if (entry == end)
			queue->count++;
		*entry = (QueuedClaim) {*claim, node_id, claim->state, expires_ms};
		entry->claim.state = is_held ? CLAIM_HELD : CLAIM_QUEUED;
	}
	queue->has_changed = true;
}

/* Rule 2. */
static void
grant_if_first(ClaimQueue *queue, const QueuedClaim *entry)
{
	QueuedClaim *end = queue->entries + queue->count;

	for (const QueuedClaim *other = queue->entries; other < end; other++)
		if (other->claim.hash == entry->claim.hash && other->node_id != entry->node_id &&
			(other < entry || other->claim.state == CLAIM_HELD))
			return;
	for (QueuedClaim *other = queue->entries; other < end; other++)
		if (other->claim.hash == entry->claim.hash && other->node_id == entry->node_id)
			other->claim.state = CLAIM_HELD;
}

/*
 * Rule 4.  A transaction can be waiting only at its last claim, and has the row locks of its earlier ones.
 * That claim may be held, if the transaction waits for a row lock on its own node.
 */
static void
grant_deadlocked(ClaimQueue *queue)
{
	QueuedClaim *entries = queue->entries;
	int			waits_for[QUEUED_CLAIMS];	/* the last claim of the key's holder; -1: none */

	for (int i = 0; i < queue->count; i++)
		waits_for[i] = -1;
	for (int holder = 0; holder < queue->count; holder++)
	{
		int			last = queue->count - 1;

		if (entries[holder].claim.state != CLAIM_HELD || entries[holder].claim.backend == 0)
			continue;
		while (entries[last].node_id != entries[holder].node_id ||
			   entries[last].claim.backend != entries[holder].claim.backend)
			last--;
		for (int i = 0; i < queue->count && last != holder; i++)
			if (entries[i].claim.hash == entries[holder].claim.hash)
				waits_for[i] = last;
	}
	for (int i = 0; i < queue->count; i++)
		for (int steps = 0, at = waits_for[i]; steps < LONGEST_CYCLE && at >= 0; steps++, at = waits_for[at])
			if (at == i)
				entries[i].claim.state = CLAIM_HELD;
}

bool
claim_queue_decide(ClaimQueue *queue, uint64_t now_ms)
{
	int			left = 0;

	/* Rule 5. */
	for (int i = 0; i < queue->count; i++)
		if (queue->entries[i].expires_ms > now_ms)
			queue->entries[left++] = queue->entries[i];
	if (left == queue->count && !queue->has_changed)
		return false;
	queue->count = left;
	queue->has_changed = false;
	for (int i = 0; i < queue->count; i++)
		if (queue->entries[i].claim.state != CLAIM_HELD)
			grant_if_first(queue, &queue->entries[i]);
	grant_deadlocked(queue);
	return true;
}

bool
claim_queue_answer(ClaimQueue *queue, uint32_t node_id, ClaimList *answer)
{
	answer->count = 0;
	for (QueuedClaim *entry = queue->entries; entry < queue->entries + queue->count; entry++)
		if (entry->node_id == node_id && entry->known_state < entry->claim.state && answer->count < NODE_CLAIMS)
		{
			entry->known_state = entry->claim.state;
			answer->claims[answer->count++] = entry->claim;
		}
	return answer->count > 0;
}

/* ---- frames ---- */

static void
put(uint8_t **at, uint64_t number, int width)
{
	while (width-- > 0)
		*(*at)++ = (uint8_t) (number >> (8 * width));
}

static uint64_t
get(const uint8_t **at, int width)
{
	uint64_t	number = 0;

	while (width-- > 0)
		number = number << 8 | *(*at)++;
	return number;
}

size_t
claim_frame_write(ClaimFrameKind kind, const ClaimList *list, uint8_t *frame)
{
	uint8_t    *at = frame;

	put(&at, FRAME_MAGIC, 2);
	put(&at, FRAME_VERSION, 1);
	put(&at, kind, 1);
	put(&at, list->index, 8);
	for (const RowClaim *claim = list->claims; claim < list->claims + list->count; claim++)
	{
		put(&at, claim->ticket, 8);
		put(&at, claim->hash, 8);
		put(&at, claim->backend, 4);
		put(&at, claim->state, 1);
	}
	put(&at, crc32c_compute(frame, (size_t) (at - frame)), CRC_BYTES);
	return (size_t) (at - frame);
}

bool
claim_frame_is_one(const uint8_t *frame, size_t length)
{
	return length >= CLAIM_FRAME_BYTES(0) && get(&frame, 2) == FRAME_MAGIC;
}

ClaimFrameKind
claim_frame_read(const uint8_t *frame, size_t length, ClaimList *list)
{
	const uint8_t *at = frame + 2;
	uint64_t	kind;

	if (!claim_frame_is_one(frame, length) || get(&at, 1) != FRAME_VERSION)
		return CLAIM_FRAME_MALFORMED;
	kind = get(&at, 1);
	list->index = get(&at, 8);
	for (list->count = 0; list->count < NODE_CLAIMS && CLAIM_FRAME_BYTES(list->count + 1) <= length;)
	{
		RowClaim   *claim = &list->claims[list->count++];

		claim->ticket = get(&at, 8);
		claim->hash = get(&at, 8);
		claim->backend = (uint32_t) get(&at, 4);
		if (*at > CLAIM_HELD)
			return CLAIM_FRAME_MALFORMED;
		claim->state = (ClaimState) get(&at, 1);
	}
	if ((kind != CLAIM_FRAME_LIST && kind != CLAIM_FRAME_ANSWER) || length != CLAIM_FRAME_BYTES(list->count) ||
		get(&at, CRC_BYTES) != crc32c_compute(frame, length - CRC_BYTES))
		return CLAIM_FRAME_MALFORMED;
	return (ClaimFrameKind) kind;
}
