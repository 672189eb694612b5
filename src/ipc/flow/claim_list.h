/*
 * claim_list.h
 *	  A node's claims of rows (row_claims.h), as it reports them and as the leader answers.
 *
 * Pure: it includes nothing of PostgreSQL.
 */
#ifndef QUORUM_CLAIM_LIST_H
#define QUORUM_CLAIM_LIST_H

#include <stdint.h>

#define NODE_CLAIMS 128

/* A claim only moves forward.  The numbers are sent to other nodes. */
typedef enum ClaimState
{
	CLAIM_ASKED = 0,
	CLAIM_QUEUED = 1,			/* the leader has found another node ahead of it */
	CLAIM_HELD = 2
} ClaimState;

typedef struct RowClaim
{
	uint64_t	ticket;			/* unique on its node */
	uint64_t	hash;			/* of the primary key, as in the log */
	uint32_t	backend;		/* 0: the claim has outlived its transaction */
	ClaimState	state;
} RowClaim;

typedef struct ClaimList
{
	uint64_t	index;			/* what earlier holders have committed is in the log up to here */
	int			count;
	RowClaim	claims[NODE_CLAIMS];	/* the oldest first */
} ClaimList;

#endif							/* QUORUM_CLAIM_LIST_H */
