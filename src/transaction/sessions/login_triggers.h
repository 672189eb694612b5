/*
 * login_triggers.h
 *	  Who logs in without the database's event triggers for logins.  Process: client backend.
 */
#ifndef QUORUM_LOGIN_TRIGGERS_H
#define QUORUM_LOGIN_TRIGGERS_H

#include "access/xact.h"

/* Called by hooks.c at the events of each transaction. */
extern void login_triggers_xact(XactEvent event);

#endif							/* QUORUM_LOGIN_TRIGGERS_H */
