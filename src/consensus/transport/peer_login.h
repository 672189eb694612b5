/*
 * peer_login.h
 *	  Logs in to another member's server, and sends the CALL that starts a stream.
 *
 * Process: consensus worker.
 */
#ifndef QUORUM_PEER_LOGIN_H
#define QUORUM_PEER_LOGIN_H

#include "postgres.h"

#include "libpq-fe.h"

#include "consensus/transport/resolve.h"
#include "consensus/transport/transport.h"

typedef enum LinkKind
{
	LINK_WALSENDER = 0,			/* counts against max_wal_senders, so clients cannot crowd it out */
	LINK_ORDINARY				/* counts against max_connections */
} LinkKind;

/* Starts a connection; continue with PQconnectPoll().  Returns NULL if libpq is out of memory. */
extern PGconn *login_start(const TransportPeer *member, const Resolver *resolver,
						   const TransportIdentity *self, LinkKind kind);

/* Returns the SQLSTATE with which PostgreSQL refused the login, or 0 if it did not. */
extern int	login_refusal(const PGconn *connection);

/* Copies libpq's message about a failed login into text, truncated to size bytes. */
extern void login_error(const PGconn *connection, char *text, size_t size);

/* Makes the connection nonblocking and starts to send the CALL.  Returns like PQflush(). */
extern int	login_call_stream(PGconn *connection, LinkKind kind, const TransportPeer *member,
							  const TransportIdentity *self, int version);

#endif							/* QUORUM_PEER_LOGIN_H */
