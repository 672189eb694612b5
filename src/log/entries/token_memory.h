/*
 * token_memory.h
 *	  What sessions know of the tokens that certification remembers: how many, and from where on in the log.
 *
 * Certification keeps the newest CERTIFIER_TOKEN_CAPACITY tokens and fences, the same on all nodes, and rejects an attempt that has begun before one of those that it has
 * forgotten; but only behind a fence, so there is one before the first token can be forgotten.  Older tokens: token_rows.h.
 *
 * Process: the consensus worker writes, any other reads.  Locks: none.
 */
#ifndef QUORUM_TOKEN_MEMORY_H
#define QUORUM_TOKEN_MEMORY_H

#include "postgres.h"

#include "base/util/shared_area.h"
#include "log/entries/certifier.h"

extern const SharedArea token_memory_area;

/* Tokens of entries up to here may be forgotten; 0: none is.  Read after the verdict on a fence it is at least what it was at that. */
extern uint64 token_memory_floor(void);

/* So many are remembered. */
extern uint64 token_memory_count(void);

/* Must a fence be put before the next token? */
extern bool token_memory_needs_fence(void);

/* ---- consensus worker ---- */

/* At its start, before anything is restored. */
extern void token_memory_begin(uint64 cluster_id, uint32 node_id);

/* Before anybody hears of the entries that changed it. */
extern void token_memory_publish(const Certifier *certifier);

#endif							/* QUORUM_TOKEN_MEMORY_H */
