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

#include "base/node/resolve.h"
#include "base/util/login_errors.h"
#include "consensus/transport/transport.h"

typedef enum LinkKind
{
	LINK_WALSENDER = 0,			/* counts against max_wal_senders, so clients cannot crowd it out */
	LINK_ORDINARY				/* counts against max_connections */
} LinkKind;

/* Starts a connection; continue with PQconnectPoll().  Returns NULL if libpq is out of memory. */
extern PGconn *login_start(const TransportPeer *member, const Resolver *resolver,
						   const TransportIdentity *self, LinkKind kind);

/* Makes the connection nonblocking and starts to send the CALL.  Returns like PQflush(). */
extern int	login_call_stream(PGconn *connection, LinkKind kind, const TransportPeer *member,
							  const TransportIdentity *self, int version);

#endif							/* QUORUM_PEER_LOGIN_H */
