/*
 * client_connection.h
 *	  Checks whether the client is still connected.  Otherwise the server notices a lost client only
 *	  when it sends something.
 */
#ifndef QUORUM_CLIENT_CONNECTION_H
#define QUORUM_CLIENT_CONNECTION_H

#include "postgres.h"

#include "miscadmin.h"
#include "storage/latch.h"

/* Declared here because libpq/libpq.h needs GSSAPI headers that the server package lacks. */
extern bool pq_check_connection(void);

/* Always true in a process without a client. */
static inline bool
client_is_connected(void)
{
	bool		is_connected = MyProcPort == NULL || pq_check_connection();

	SetLatch(MyLatch);			/* the check may have consumed a wakeup */
	return is_connected;
}

#endif							/* QUORUM_CLIENT_CONNECTION_H */
