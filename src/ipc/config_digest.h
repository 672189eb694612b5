/*
 * config_digest.h
 *	  The part of a node's configuration that must agree with the leader's, as numbers for its report.
 *
 * All settings are compared, except those that belong to the machine (quorumctl/machine_settings.def).
 * The items, which affect a node's rank as a successor, are always sent.  Of the other settings, only
 * the leader sends those that do not have their default.  Values are sent as checksums.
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
#define DIGEST_OTHERS_BYTES 2048
#define DIGEST_REST "..."		/* as a name: all the settings that did not fit */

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
	char		others[DIGEST_OTHERS_BYTES];	/* " name=checksum" for each, in lower case */
} ConfigDigest;

extern const SharedArea config_digest_area;

/* For a name in lower case.  The second says whether the setting belongs in `others`. */
extern bool setting_belongs_to_machine(const char *name);
extern bool config_digest_is_other(const char *name);

extern void config_digest_publish(const ConfigDigest *digest);
extern void config_digest_get(ConfigDigest *digest);

/* For the leader: a PROBLEM_BIT() for each problem that the other node will report if it lasts. */
extern uint32 config_digest_differences(const ConfigDigest *other);

/* Sets and clears this node's problems that are differences from the leader.  Call once a second. */
extern void config_digest_compare(void);

#endif							/* QUORUM_CONFIG_DIGEST_H */
