/*
 * node_passwords.h
 *	  The passwords with which this node logs in to the others, kept in its data directory.
 *
 * There is one for each peer role, for all members.  A line in libpq's password file comes first, so
 * that quorumctl and administrators can still manage passwords there.  The exception is the password
 * that libpq found when ours was stored: it is older, and must not undo the call that replaced it.
 *
 * A server that asks for a password gets it.  So the callers decide to which addresses it may go:
 * consensus/transport/peer_login.c and transaction/remote/peer_address.c.
 *
 * Process: any.  Only storing needs a transaction.
 */
#ifndef QUORUM_NODE_PASSWORDS_H
#define QUORUM_NODE_PASSWORDS_H

#include "postgres.h"

/*
 * The password to pass to libpq with this connection string, or NULL to leave it to libpq.  `user`
 * overrides the string's role, unless it is NULL.  Never waits, and raises no error for a bad file.
 */
extern char *node_password_for(const char *conninfo, const char *user);

/* Is one stored for this role?  NULL stands for any role. */
extern bool node_password_exists(const char *role);

/* The password that libpq finds by itself for the first host; empty if none.  Uses no network. */
extern char *password_in_file(const char *conninfo);

/* Does libpq find one for each of the hosts? */
extern bool password_file_covers(const char *conninfo);

/*
 * Durably stores the password for the role of this connection string, in place of whatever libpq
 * finds for it now.
 */
extern void node_password_store(const char *conninfo, const char *password);

/* Keeps other processes from storing one, until the end of the transaction. */
extern void node_passwords_lock(void);

#endif							/* QUORUM_NODE_PASSWORDS_H */
