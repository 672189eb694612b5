/*
 * login_triggers.h
 *	  Decides which logins skip the database's login event triggers.  Runs in client backends.
 */
#ifndef QUORUM_LOGIN_TRIGGERS_H
#define QUORUM_LOGIN_TRIGGERS_H

#include "postgres.h"

#include "access/xact.h"

/* Called by hooks.c at the events of each transaction. */
extern void login_triggers_xact(XactEvent event);

#endif							/* QUORUM_LOGIN_TRIGGERS_H */
