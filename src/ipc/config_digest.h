/*
 * config_digest.h
 *	  The part of a node's configuration that must agree with the leader's, as numbers for its report.
 *
 * Only settings that change what a client's statement does are compared.  Their defaults are the same
 * in all supported server versions, so an upgrade shows no difference.  Their values are sent as
 * checksums.
 *
 * Process: the check worker publishes the digest, and the compactor compares it with the leader's.
 * Locks: a spinlock of its own.
 */
#ifndef QUORUM_CONFIG_DIGEST_H
#define QUORUM_CONFIG_DIGEST_H

#include "postgres.h"

#include "base/util/shared_area.h"
#include "ipc/node_problems.h"

#define DIGEST_INTERVAL_MS 10000	/* it is published this often, and after each reload */
#define DIGEST_MAX_ITEMS 48

typedef struct DigestItem
{
	const char *name;

	/* What a difference means.  For PROBLEM_LIMIT_IS_LOWER the value is the limit itself. */
	ProblemKind kind;
} DigestItem;

extern const DigestItem digest_items[];
extern const int digest_item_count;

typedef struct ConfigDigest
{
	int			count;			/* 0: not known at present */
	uint32		values[DIGEST_MAX_ITEMS];	/* in the order of digest_items */
} ConfigDigest;

extern const SharedArea config_digest_area;

extern void config_digest_publish(const ConfigDigest *digest);
extern void config_digest_get(ConfigDigest *digest);

/* For the leader: a PROBLEM_BIT() for each problem that the other node will report if it lasts. */
extern uint32 config_digest_differences(const ConfigDigest *other);

/* Sets and clears this node's problems that are differences from the leader.  Call once a second. */
extern void config_digest_compare(void);

#endif							/* QUORUM_CONFIG_DIGEST_H */
