/*
 * peer_password.h
 *	  Lets a node that has missed a change of the peer password take it from its own password file.
 */
#ifndef QUORUM_PEER_PASSWORD_H
#define QUORUM_PEER_PASSWORD_H

#include "postgres.h"

/* Call outside a transaction, every few seconds. */
extern void peer_password_look(void);

/* Does this node refuse a member's link?  For a busy loop: it looks only every few seconds. */
extern bool peer_password_may_be_outdated(void);

#endif							/* QUORUM_PEER_PASSWORD_H */
