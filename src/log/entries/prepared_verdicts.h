/*
 * prepared_verdicts.h
 *	  Remembers which prepared transactions have taken effect, for longer than the log is kept.
 *
 * A node that returns with a transaction in doubt must learn whether its entry took effect, perhaps
 * after the others have compacted that part of the log.  So the certifier keeps the newest
 * PREPARED_VERDICTS_PER_ORIGIN such entries of each origin.  An absent node proposes nothing, and its
 * verdicts stay however much the others write.
 *
 * Whatever is forgotten raises a floor, so a missing verdict is never mistaken for a rollback.  All
 * this follows from the log alone, and the sizes are part of the protocol.
 *
 * Pure: only C standard headers, no allocation.
 */
#ifndef QUORUM_PREPARED_VERDICTS_H
#define QUORUM_PREPARED_VERDICTS_H

#include <stdint.h>

#define PREPARED_VERDICTS_PER_ORIGIN 4096
#define PREPARED_VERDICTS_ORIGINS 32	/* twice as many as a cluster can have members */

/* Names one attempt to commit a prepared transaction. */
typedef struct PreparedId
{
	uint32_t	origin;			/* the node that has prepared it */
	uint64_t	number;			/* random; 0: no transaction */
} PreparedId;

typedef struct PreparedVerdict
{
	uint64_t	number;
	uint64_t	index;			/* where its entry took effect */
} PreparedVerdict;

typedef struct OriginVerdicts
{
	uint32_t	origin;
	uint64_t	floor;			/* its entries up to here may be forgotten */
	uint32_t	first;			/* the place of the oldest verdict in the ring */
	uint32_t	count;			/* at least 1 */
	PreparedVerdict ring[PREPARED_VERDICTS_PER_ORIGIN];
} OriginVerdicts;

/* All zeros: empty. */
typedef struct PreparedVerdicts
{
	uint64_t	floor;			/* of every origin that is not listed */
	uint32_t	count;
	OriginVerdicts origins[PREPARED_VERDICTS_ORIGINS];
} PreparedVerdicts;

/* Records that the transaction's entry took effect.  Call in log order. */
extern void prepared_verdicts_note(PreparedVerdicts *verdicts, PreparedId id, uint64_t index);

/* Returns the index at which the transaction took effect, or 0 if none is remembered. */
extern uint64_t prepared_verdicts_find(const PreparedVerdicts *verdicts, PreparedId id);

/* Every entry of that origin that took effect after the returned index is remembered. */
extern uint64_t prepared_verdicts_floor(const PreparedVerdicts *verdicts, uint32_t origin);

/* For saving: an origin's verdicts in log order, from 0 to count - 1. */
extern const PreparedVerdict *prepared_verdicts_get(const OriginVerdicts *of_origin, uint32_t position);

#endif							/* QUORUM_PREPARED_VERDICTS_H */
