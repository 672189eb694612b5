/*
 * config_digest.h
 *	  The part of a node's configuration that must agree with the leader's, as numbers for its report.
 *
 * All settings are compared, except those that belong to the machine (machine_settings.def).
 * The items, which affect a node's rank as a successor, are always sent.  Of the other settings, only
 * the leader sends those that are set.  Values are sent as checksums, and as text only if every role
 * could SHOW them.
 *
 * Two nodes compare their ConfigMeanings.  ConfigDigest.values has the limits, and checksums of
 * the time zone's name and of the text of the login rules.
 *
 * Process: the check worker publishes the digest, and the compactor compares it with the leader's.
 * Locks: a spinlock of its own.
 */
#ifndef QUORUM_CONFIG_DIGEST_H
#define QUORUM_CONFIG_DIGEST_H

#include "postgres.h"

#include "base/util/shared_area.h"
#include "ipc/status/node_problems.h"

#define DIGEST_INTERVAL_MS 10000	/* it is published this often, and after each reload */
#define DIGEST_MAX_ITEMS 48
#define DIGEST_REST "..."		/* as a name: all the settings that did not fit */
#define DIGEST_SETTINGS_BYTES 3072
#define DIGEST_MAX_RULES 96
#define DIGEST_LOGIN_RULES 0	/* the index of that item */

/* The name, checksums of the value's meaning and of its text, whether it is the default, and any text to show. */
#define DIGEST_SETTING_FORMAT "\n%s=%08x %08x %d%s"

typedef struct DigestItem
{
	const char *name;

	/* What a difference means.  For PROBLEM_LIMIT_IS_LOWER the value is the limit itself. */
	ProblemKind kind;
} DigestItem;

extern const DigestItem digest_items[];
extern const int digest_item_count;

/* The part of a line of pg_hba.conf for one database, role and address family. */
typedef struct DigestRule
{
	uint32		key;			/* a checksum of those and the method */
	uint32		effect;			/* of its transports, and the conflicting rules before it; 0: it has none */
	uint32		line;
	bool		is_included;	/* the line is in another file */
} DigestRule;

typedef struct ConfigMeaning
{
	int			count;			/* 0: not known */
	uint32		values[DIGEST_MAX_ITEMS];	/* in the order of digest_items, without the limits */

	/* Only the leader sends the following, by which a follower names a difference. */
	uint32		others_checksum;	/* of all settings that are neither items nor defaults */
	bool		lacks_settings; /* not all of them fit into the list */
	char		settings[DIGEST_SETTINGS_BYTES];	/* DIGEST_SETTING_FORMAT for each; the items come first */
	int			rule_count;		/* if that is DIGEST_MAX_RULES, there may be more */
	DigestRule	rules[DIGEST_MAX_RULES];
} ConfigMeaning;

typedef struct ConfigDigest
{
	int			count;			/* 0: not known at present */
	uint32		values[DIGEST_MAX_ITEMS];	/* in the order of digest_items */
	ConfigMeaning meaning;
} ConfigDigest;

extern const SharedArea config_digest_area;

/* For a name in lower case. */
extern bool setting_belongs_to_machine(const char *name);
extern bool setting_is_overridable(const char *name);	/* it does, but the cluster can store a default */
extern bool config_digest_is_other(const char *name);	/* it is compared, but is no item */

/* A digest has a limit's value divided by this, so that it means the same on all major versions. */
extern uint32 config_digest_limit_unit(const char *name);

extern void config_digest_publish(const ConfigDigest *digest);
extern void config_digest_get(ConfigDigest *digest);

/* For the leader: a PROBLEM_BIT() for each problem that the other node will report if it lasts. */
extern uint64 config_digest_differences(const ConfigDigest *other);

/* Sets and clears this node's problems that are differences from the leader.  Call once a second. */
extern void config_digest_compare(void);

#endif							/* QUORUM_CONFIG_DIGEST_H */
