/*
 * client_connection.h
 *	  Is the client still there?  The server notices otherwise only when it sends something.
 */
#ifndef QUORUM_CLIENT_CONNECTION_H
#define QUORUM_CLIENT_CONNECTION_H

#include "postgres.h"

#include "miscadmin.h"
#include "storage/latch.h"

extern bool pq_check_connection(void);	/* libpq/libpq.h needs GSSAPI headers that the server package does not bring */

/* Always, of a process without a client. */
static inline bool
client_is_connected(void)
{
	bool		is_connected = MyProcPort == NULL || pq_check_connection();

	SetLatch(MyLatch);			/* that may have swallowed a wakeup */
	return is_connected;
}

#endif							/* QUORUM_CLIENT_CONNECTION_H */
