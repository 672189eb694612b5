/*
 * moved_address.h
 *	  The addresses of members that moved while there was no quorum to agree on the change.  They
 *	  are kept in the file `moved_addresses`, next to the identity file.
 *
 * Only links use them; the log alone still determines members and voters.  The next leader puts the
 * addresses into the configuration.
 */
#ifndef QUORUM_MOVED_ADDRESS_H
#define QUORUM_MOVED_ADDRESS_H

#include "postgres.h"

#define QUORUM_MAX_MOVED 16			/* equals QUORUM_MAX_MEMBERS */
#define QUORUM_MAX_ADDRESS 1024		/* equals QUORUM_MAX_CONNINFO */

/* Applies as long as the current configuration has old_conninfo. */
typedef struct MovedAddress
{
	uint32		node_id;		/* 0: none */
	char		old_conninfo[QUORUM_MAX_ADDRESS];
	char		conninfo[QUORUM_MAX_ADDRESS];
} MovedAddress;

/* Writes the file durably, or removes it if count is 0.  Only the consensus worker calls this. */
extern void moved_addresses_write(const MovedAddress *addresses, int count);

/*
 * Fills an array of QUORUM_MAX_MOVED, and returns the count.  A damaged file is logged and treated
 * as empty.
 */
extern int	moved_addresses_read(MovedAddress *addresses);

#endif							/* QUORUM_MOVED_ADDRESS_H */
