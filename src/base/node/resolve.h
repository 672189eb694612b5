/*
 * resolve.h
 *	  Resolves the host name in a peer's connection string without blocking.
 *
 * Process: consensus worker; resolve_host() is for all others.
 */
#ifndef QUORUM_RESOLVE_H
#define QUORUM_RESOLVE_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "base/util/wait.h"

#define RESOLVED_HOST_BYTES 256
#define RESOLVED_ADDRESS_BYTES 64
#define RESOLVED_ADDRESSES 8

typedef struct Resolver
{
	/* Empty if there is no name to resolve, or resolution is left to libpq. */
	char		host[RESOLVED_HOST_BYTES];

	char		addresses[RESOLVED_ADDRESSES][RESOLVED_ADDRESS_BYTES];
	uint32		address_count;
	uint32		failures;		/* consecutive; rotates the first address to try */
	bool		has_moved;		/* a lookup found a new address; the user resets it */
	struct Resolution *under_way;	/* the pending lookup, or NULL */

	/*
	 * When the current attempt stops waiting for the lookup and uses known addresses; 0 between
	 * attempts.
	 */
	int64		wait_until_us;
} Resolver;

typedef enum ResolverState
{
	RESOLVER_READY,				/* connect now */
	RESOLVER_WAITS,				/* call again shortly */
	RESOLVER_FAILED				/* the name has no known address */
} ResolverState;

extern void resolver_set_conninfo(Resolver *resolver, const char *conninfo);
extern void resolver_forget(Resolver *resolver);

/*
 * Call before each connection attempt, until the result is not RESOLVER_WAITS.  Sets `why` on
 * failure.
 */
extern ResolverState resolver_run(Resolver *resolver, int64 now_us, char *why, size_t why_size);

/* Writes the lists "host" and "hostaddr" for libpq.  Both are empty if libpq needs none. */
extern void resolver_write_hosts(const Resolver *resolver, char *hosts, size_t hosts_size,
								 char *addresses, size_t addresses_size);

/*
 * Records that the peer was reached at this address, which is then tried first, even after a
 * restart.
 */
extern void resolver_note_good(Resolver *resolver, const char *address);

/* Records that the attempt failed on all addresses, or timed out before it had tried them all. */
extern void resolver_note_bad(Resolver *resolver);

/* False for a numeric address or a socket, and for every name if they are left to libpq. */
extern bool resolver_takes(const char *host);

/*
 * Returns the addresses of such a name as strings, or NIL with the reason in *why.  The wait ends at
 * an interrupt, at the deadline, or once must_give_up() holds, unless that is NULL.
 */
extern List *resolve_host(const char *host, Deadline deadline, bool (*must_give_up) (void), char **why);

#endif							/* QUORUM_RESOLVE_H */
