/*
 * consumer_connection.h
 *	  The login of a logical replication connection.
 */
#ifndef QUORUM_CONSUMER_CONNECTION_H
#define QUORUM_CONSUMER_CONNECTION_H

#include "postgres.h"

struct Port;

/* In the authentication hook. */
extern void consumer_note_login(const struct Port *port, int status);

#endif							/* QUORUM_CONSUMER_CONNECTION_H */
