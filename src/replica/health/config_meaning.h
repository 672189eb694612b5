/*
 * config_meaning.h
 *	  Fills in the ConfigMeaning of this node's digest (ipc/status/config_digest.h).
 *
 * Process: the check worker, inside a transaction.  Locks: ACCESS SHARE on system catalogs.
 */
#ifndef QUORUM_CONFIG_MEANING_H
#define QUORUM_CONFIG_MEANING_H

#include "postgres.h"

#include "ipc/status/config_digest.h"

/* Reads the files, so call it only just after a reload.  See settings_digest.c. */
extern void settings_digest_fill(ConfigMeaning *meaning);

/* Of the name of the server's time zone, as release 1.5 computes it. */
extern uint32 time_zone_checksum(void);

/*
 * Takes the rows of pg_hba_file_rules as JSON, and the members' connection strings.  Returns false if
 * the rules are too many to be analyzed.  See rules_digest.c.
 */
extern bool rules_digest_fill(ConfigMeaning *meaning, const char *rules, const char *conninfos);

#endif							/* QUORUM_CONFIG_MEANING_H */
