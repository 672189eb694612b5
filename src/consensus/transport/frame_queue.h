/*
 * frame_queue.h
 *	  A FIFO queue of frames waiting to be sent on a link.  Process: consensus worker.
 */
#ifndef QUORUM_FRAME_QUEUE_H
#define QUORUM_FRAME_QUEUE_H

#include "postgres.h"

/* The frames lie between head and tail, each as a uint32 length in host order and its bytes. */
typedef struct FrameQueue
{
	char	   *bytes;
	size_t		capacity;
	size_t		head;
	size_t		tail;
} FrameQueue;

/* The queue is allocated in the current memory context. */
extern void frame_queue_init(FrameQueue *queue);
extern void frame_queue_free(FrameQueue *queue);

/* Returns false if the queue has reached TRANSPORT_QUEUE_LIMIT_BYTES. */
extern bool frame_queue_add(FrameQueue *queue, const uint8 *frame, size_t length);

/* Returns the first frame without removing it, or NULL if the queue is empty. */
extern const char *frame_queue_first(const FrameQueue *queue, uint32 *length);
extern void frame_queue_remove_first(FrameQueue *queue);

#endif							/* QUORUM_FRAME_QUEUE_H */
