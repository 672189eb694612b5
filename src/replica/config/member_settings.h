/*
 * member_settings.h
 *	  Keeps a member from starting again without its cluster.
 *
 * A server that starts without the library, or with another quorum.database, knows nothing of the
 * cluster in its replicated databases.  It then looks like a primary, serves old rows and commits DDL
 * that no other node gets (P20).  No code of ours runs there, so this must be prevented beforehand.
 *
 * Process: client backends and the check worker, inside a transaction.
 */
#ifndef QUORUM_MEMBER_SETTINGS_H
#define QUORUM_MEMBER_SETTINGS_H

#include "postgres.h"

#include "base/util/hook_call.h"

/* Returns the setting whose value in the configuration files would have that effect, or NULL. */
extern const char *member_settings_find_wrong(void);

/* On a member, refuses an ALTER SYSTEM that would have that effect. */
extern void member_settings_utility(UtilityCall *call);

#endif							/* QUORUM_MEMBER_SETTINGS_H */
