/*
 * owner_rights.h
 *	  Code of users, run by the extension's own processes with no more rights than whoever it was made for.
 *
 * A table's indexes, domains, generated columns and triggers are code that its owner has chosen.  The apply worker runs it for rows that other nodes wrote, and it
 * is a superuser.  Two ways keep these apart:
 *	 - What works on rows becomes the owner for as long as it takes: owner_rights_assume().
 *	 - What needs rights that the owner may lack, a definition that is made here, stays a superuser, and each function that it comes to call is run as the owner:
 *	   owner_rights_watch().
 *
 * Either way such code cannot change the role or anything else in the database: it runs in a security-restricted operation, read-only.
 */
#ifndef QUORUM_OWNER_RIGHTS_H
#define QUORUM_OWNER_RIGHTS_H

#include "postgres.h"

#include "utils/relcache.h"

#define OWNER_RIGHTS_LONGEST_FUNCTION_MS 10000

typedef struct OwnerRights
{
	Oid			user_id;
	int			security_context;
	int			guc_nest_level;
	bool		read_only;
} OwnerRights;

/* For a while; an error in between is undone by the end of the (sub)transaction. */
extern void owner_rights_assume(OwnerRights *saved, Oid owner);
extern void owner_rights_restore(const OwnerRights *saved);

/* In this process no function of somebody who is not a superuser is run as one, from now on: it is run as its owner. */
extern void owner_rights_watch_process(void);

/*
 * Runs the action as it is, but the functions that it calls as the owner.  What a superuser alone may do, and what has side effects, is refused where the
 * server itself evaluates it: that is a check of a domain, for a default value that is written in the definition.
 */
extern void owner_rights_watch(Oid owner, void (*action) (void *argument), void *argument);

/*
 * Runs the action, which makes a definition, while the server may look into functions in SQL that are not marked IMMUTABLE, as it did at the origin: what such a one
 * computes can be immutable yet, and so be in an index or the key of partitions.  Only where no superuser comes to call any.
 */
extern void owner_rights_look_into_functions(void (*action) (void *argument), void *argument);

/*
 * Does an index call functions that do not come with the server?  What they give may depend on the search path and other settings of the session.  Computes
 * nothing, so anybody may ask.
 */
extern bool index_calls_functions_of_users(Relation index);

/* In such a process: the function out of which the last error came, or InvalidOid. */
extern Oid	owner_rights_failed_function(void);
extern void owner_rights_forget_failed_function(void);

/*
 * In such a process, from the signal handler of a timer that comes at this interval: cancels a function that has been running for OWNER_RIGHTS_LONGEST_FUNCTION_MS.  The
 * log does not wait for code of users.
 */
extern void owner_rights_stop_long_function(int interval_ms);

#endif							/* QUORUM_OWNER_RIGHTS_H */
