/*
 * owner_privileges.h
 *	  Runs user code in the extension's processes with no more privileges than its owner has.
 *
 * A table's indexes, domains, generated columns and triggers are code that its owner has chosen.
 * The apply worker, which is a superuser, runs that code for rows that other nodes wrote.  It drops
 * its privileges in one of two ways:
 *	 - Code that works on rows switches to the owner for the duration: owner_privileges_assume().
 *	 - Code that needs privileges that the owner may lack, such as DDL, remains a superuser, but
 *	   each function that it calls runs as the owner: owner_privileges_watch().
 *
 * Either way, the user code runs read-only in a security-restricted operation, so it can change
 * neither the role nor the database, and what it sets is undone.
 *
 * PostgreSQL also runs such code unasked: it evaluates the constant parts of a partition key, an
 * index or a domain's check as whoever loads them first.  No list of those places would stay
 * complete.  So a function of an ordinary role runs as that role wherever the extension works with
 * privileges: in its workers and connections, under the internal identity, and inside its SQL
 * functions.
 */
#ifndef QUORUM_OWNER_PRIVILEGES_H
#define QUORUM_OWNER_PRIVILEGES_H

#include "postgres.h"

#include "utils/relcache.h"

#define OWNER_PRIVILEGES_LONGEST_FUNCTION_MS 10000

typedef struct OwnerPrivileges
{
	Oid			user_id;
	int			security_context;
	int			guc_nest_level;
	bool		read_only;
} OwnerPrivileges;

/* Switch to the owner and back.  After an error, the (sub)transaction's abort switches back. */
extern void owner_privileges_assume(OwnerPrivileges *saved, Oid owner);
extern void owner_privileges_restore(const OwnerPrivileges *saved);

/*
 * From now on, this process runs an ordinary role's functions as their owner, never as a superuser.
 */
extern void owner_privileges_watch_process(void);

/* The same for the session of a peer or of quorumctl, in which event triggers run as usual. */
extern void owner_privileges_watch_session(void);

/*
 * Runs the action as the current user, but the functions that it calls as the owner.  Built-in
 * functions that are not immutable are refused, since they would run as a superuser.  That can
 * happen in a domain's check of a default value in the definition.
 */
extern void owner_privileges_watch(Oid owner, void (*action) (void *argument), void *argument);

/*
 * Runs an action that defines an object, and lets the server inline SQL functions that are not
 * marked IMMUTABLE, as it did on the origin.  The inlined expression may be immutable, and so be
 * allowed in an index or partition key.  Use this only where no function is called as a superuser.
 */
extern void owner_privileges_look_into_functions(void (*action) (void *argument), void *argument);

/*
 * Does the index call functions that are not built in?  Their results may depend on search_path and
 * other session settings.  Evaluates nothing, so it is safe for any role.
 */
extern bool index_calls_functions_of_users(Relation index);

/*
 * After owner_privileges_watch_process(): the function that raised the last error or ran for too long,
 * or InvalidOid.  A cancel request is no function's fault.
 */
extern Oid	owner_privileges_failed_function(void);
extern void owner_privileges_forget_failed_function(void);

/*
 * After owner_privileges_watch_process(): cancels a function that has run for
 * OWNER_PRIVILEGES_LONGEST_FUNCTION_MS, so that user code cannot stall apply.  Call from the signal
 * handler of a timer that fires every interval_ms.
 */
extern void owner_privileges_stop_long_function(int interval_ms);

#endif							/* QUORUM_OWNER_PRIVILEGES_H */
