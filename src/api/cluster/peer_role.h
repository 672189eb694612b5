/*
 * peer_role.h
 *	  The role that nodes log in as, and its password.  Process: client backends.
 */
#ifndef QUORUM_PEER_ROLE_H
#define QUORUM_PEER_ROLE_H

#include "postgres.h"

/*
 * Creates the role that this server's conninfo names, gives it its privileges, and stores its
 * password.  None of that is rolled back.  An existing role must be a peer role with that password.
 * Without a password, the role must exist, and be able to log in already.
 */
extern void peer_role_set_up(const char *conninfo, const char *password);

/* The same on a member.  A role that cannot log in gets that password, and LOGIN. */
extern void peer_role_set_password(const char *conninfo, const char *password);

/* If this server has no password for that conninfo, it will use the one that it has for its own. */
extern void peer_role_allow(const char *own_conninfo, const char *conninfo);

#endif							/* QUORUM_PEER_ROLE_H */
