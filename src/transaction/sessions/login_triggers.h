/*
 * login_triggers.h
 *	  Who logs in without the database's event triggers for logins.  Process: client backend.
 */
#ifndef QUORUM_LOGIN_TRIGGERS_H
#define QUORUM_LOGIN_TRIGGERS_H

extern void login_triggers_init(void);

#endif							/* QUORUM_LOGIN_TRIGGERS_H */
