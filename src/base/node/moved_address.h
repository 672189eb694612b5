/*
 * moved_address.h
 *	  Where members are that have moved while there was no quorum to agree on it.  File `moved_addresses` beside the identity.
 *
 * Only links go by it; who is a member, and who votes, is the log's business as ever.  The next leader puts the addresses into the configuration.
 */
#ifndef QUORUM_MOVED_ADDRESS_H
#define QUORUM_MOVED_ADDRESS_H

#include "postgres.h"

#define QUORUM_MAX_MOVED 16			/* equals QUORUM_MAX_MEMBERS */
#define QUORUM_MAX_ADDRESS 1024		/* equals QUORUM_MAX_CONNINFO */

/* Counts as long as the configuration in force has the old one. */
typedef struct MovedAddress
{
	uint32		node_id;		/* 0: none */
	char		old_conninfo[QUORUM_MAX_ADDRESS];
	char		conninfo[QUORUM_MAX_ADDRESS];
} MovedAddress;

/* Durable when it returns; none: removes the file.  The consensus worker alone writes it. */
extern void moved_addresses_write(const MovedAddress *addresses, int count);

/* To an array of QUORUM_MAX_MOVED; returns how many.  A damaged file is told in the server log, and taken for none. */
extern int	moved_addresses_read(MovedAddress *addresses);

#endif							/* QUORUM_MOVED_ADDRESS_H */
