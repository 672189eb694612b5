/*
 * claim_queue.h
 *	  The leader's queue of claims (ipc/flow/row_claims.h), and the frames that carry them.
 *
 * Pure: no shared memory, clock or allocation.  Nothing here is durable, and no verdict depends on it.
 *
 * Rules
 *	 1. A node sends the leader its whole list at each change, and repeats it while it has claims.  The
 *		leader answers with the states that the node does not know yet.  So a lost frame, a restart and
 *		a failover need no code of their own.
 *	 2. A claim is granted unless another node holds the key, or has asked for it earlier.  The node's
 *		other claims of that key are granted with it, and PostgreSQL's row lock orders them.
 *	 3. A claim that its node reports as held is held, whoever has granted it.
 *	 4. The claims of a deadlock are granted, so that certification picks the victim.
 *	 5. A claim ends when its node lists it no more, or sends no list for some time.
 */
#ifndef QUORUM_CLAIM_QUEUE_H
#define QUORUM_CLAIM_QUEUE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "ipc/flow/claim_list.h"

#define QUEUED_CLAIMS 512		/* further ones enter with a later list */

typedef struct QueuedClaim
{
	RowClaim	claim;
	uint32_t	node_id;
	ClaimState	known_state;	/* as far as its node knows */
	uint64_t	expires_ms;
} QueuedClaim;

/* All zeros is an empty queue. */
typedef struct ClaimQueue
{
	int			count;
	QueuedClaim entries[QUEUED_CLAIMS]; /* in order of arrival */
	bool		has_changed;
} ClaimQueue;

extern void claim_queue_take_list(ClaimQueue *queue, uint32_t node_id, const ClaimList *list,
								  uint64_t expires_ms);

/* Ends and grants claims.  Returns false if no node can have an answer. */
extern bool claim_queue_decide(ClaimQueue *queue, uint64_t now_ms);

/* Fills in the node's answer, without an index.  Returns false if there is nothing to tell. */
extern bool claim_queue_answer(ClaimQueue *queue, uint32_t node_id, ClaimList *answer);

/*
 * A frame is big endian: u16 magic, u8 version, u8 kind, u64 index, the claims, u32 CRC32C.
 * A claim is u64 ticket, u64 hash, u32 backend, u8 state.
 */
#define CLAIM_FRAME_BYTES(count) (16 + 21 * (size_t) (count))

typedef enum ClaimFrameKind
{
	CLAIM_FRAME_MALFORMED = 0,
	CLAIM_FRAME_LIST = 1,
	CLAIM_FRAME_ANSWER = 2
} ClaimFrameKind;

extern size_t claim_frame_write(ClaimFrameKind kind, const ClaimList *list, uint8_t *frame);
extern bool claim_frame_is_one(const uint8_t *frame, size_t length);
extern ClaimFrameKind claim_frame_read(const uint8_t *frame, size_t length, ClaimList *list);

#endif							/* QUORUM_CLAIM_QUEUE_H */
