/*
 * own_sessions.h
 *	  The sessions that pg_quorum opens as a client: links, queries of peers, pg_dump and quorumctl.
 *
 * They get the same protection from a database's owner as a worker (worker_connect()).  The client
 * itself overrides the settings that act during the login, in the options of its connection.
 *
 * Those of the peer role are also exempt from a replicated database's connection limit and
 * ALLOW_CONNECTIONS, and may read the catalogs that were revoked from PUBLIC.
 */
#ifndef QUORUM_OWN_SESSIONS_H
#define QUORUM_OWN_SESSIONS_H

#include "postgres.h"

struct Port;
struct Query;

/* After authentication, before the server has applied the database's settings. */
extern void own_sessions_note_login(const struct Port *port, int status);

/* At the end of the login's transaction. */
extern void own_sessions_end_login(void);

/* For each query, after it has been rewritten. */
extern void own_sessions_before_planning(struct Query *query);

#endif							/* QUORUM_OWN_SESSIONS_H */
