/*
 * frame_queue.c
 *	  A FIFO queue of frames waiting to be sent on a link.
 *
 * Process: consensus worker.  Must never hold more than its limit plus one frame.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "consensus/transport/frame_queue.h"
#include "consensus/transport/transport.h"

#define FIRST_CAPACITY (64 * 1024)

/* A queue that grew beyond this for one huge frame gives its memory back once it is empty. */
#define KEPT_CAPACITY (2 * TRANSPORT_QUEUE_LIMIT_BYTES)

void
frame_queue_init(FrameQueue *queue)
{
	queue->head = queue->tail = 0;
	queue->capacity = FIRST_CAPACITY;
	queue->bytes = palloc(queue->capacity);
}

void
frame_queue_free(FrameQueue *queue)
{
	pfree(queue->bytes);
}

static void
make_room(FrameQueue *queue, size_t needed)
{
	size_t		used = queue->tail - queue->head;

	if (queue->tail + needed <= queue->capacity)
		return;
	if (queue->head > 0)
	{
		memmove(queue->bytes, queue->bytes + queue->head, used);
		queue->head = 0;
		queue->tail = used;
	}
	if (used + needed > queue->capacity)
	{
		while (queue->capacity < used + needed)
			queue->capacity *= 2;
		queue->bytes = repalloc(queue->bytes, queue->capacity);
	}
}

bool
frame_queue_add(FrameQueue *queue, const uint8 *frame, size_t length)
{
	uint32		length_word = (uint32) length;

	if (queue->tail - queue->head >= TRANSPORT_QUEUE_LIMIT_BYTES)
		return false;
	make_room(queue, sizeof(length_word) + length);
	Assert(queue->tail + sizeof(length_word) + length <= queue->capacity);
	memcpy(queue->bytes + queue->tail, &length_word, sizeof(length_word));
	memcpy(queue->bytes + queue->tail + sizeof(length_word), frame, length);
	queue->tail += sizeof(length_word) + length;
	return true;
}

const char *
frame_queue_first(const FrameQueue *queue, uint32 *length)
{
	if (queue->head == queue->tail)
		return NULL;
	memcpy(length, queue->bytes + queue->head, sizeof(*length));
	return queue->bytes + queue->head + sizeof(*length);
}

void
frame_queue_remove_first(FrameQueue *queue)
{
	uint32		length;

	if (frame_queue_first(queue, &length) == NULL)
		return;
	queue->head += sizeof(length) + length;
	if (queue->head < queue->tail)
		return;
	queue->head = queue->tail = 0;
	if (queue->capacity > KEPT_CAPACITY)
	{
		queue->capacity = FIRST_CAPACITY;
		queue->bytes = repalloc(queue->bytes, queue->capacity);
	}
}
