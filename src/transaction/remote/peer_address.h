/*
 * peer_address.h
 *	  Where a backend's login to another server goes, and whether the node's password goes with it.
 *
 * The members' addresses get the password.  Any other address gets it only from a role that can read
 * it anyway: a superuser or a member of quorum_peer, who names a "via" or a future member.
 *
 * Process: any with a database connection.
 */
#ifndef QUORUM_PEER_ADDRESS_H
#define QUORUM_PEER_ADDRESS_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "base/node/shmem.h"

/* Values for libpq.  They are empty if the connection string needs no change. */
typedef struct PeerAddress
{
	const char *hosts;
	const char *addresses;
	const char *ports;
	char	   *failure;		/* why no host has an address, or NULL; libpq then fails at once */
} PeerAddress;

/* Resolves the host names, which libpq would do without heeding a cancel or a timeout. */
extern PeerAddress peer_address_resolve(const char *conninfo, int timeout_ms, bool (*must_give_up) (void));

/* Every entry of every member's host list (ConninfoAddress *). */
extern List *member_addresses(const NodeStatus *status);

/* Is the current role a superuser or a member of quorum_peer? */
extern bool caller_may_direct_password(void);

/* Like node_password_for(), but NULL for an address that must not get the password. */
extern char *peer_address_password(const char *conninfo, const char *user);

/* Before this becomes a member's address: 42501 if the caller may not have the password sent there. */
extern void peer_address_check_new(const char *conninfo);

/* The present members' addresses still count in this session after the node has left, to rejoin. */
extern void peer_address_remember_members(void);

#endif							/* QUORUM_PEER_ADDRESS_H */
