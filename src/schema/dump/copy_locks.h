/*
 * copy_locks.h
 *	  Checks that the lock table is large enough for a copy in one transaction.
 *
 * Such a copy locks each table with its indexes, sequences and TOAST table until it commits.  If the
 * definitions differ, it also locks each object that it drops.  Without the check it would find out
 * late, and clients' transactions would fail for lack of locks too.
 *
 * Processes: the apply worker, and the client backend that joins.
 */
#ifndef QUORUM_COPY_LOCKS_H
#define QUORUM_COPY_LOCKS_H

#include "postgres.h"

#include "transaction/remote/peer_query.h"

typedef struct CopyLocks
{
	int64		relations;		/* that the copy fills or creates */
	int64		objects;		/* that it drops if it has to replace the definitions */
} CopyLocks;

/* Counts them on a member of any release.  Needs no privileges there. */
extern CopyLocks copy_locks_ask(PeerConnection *peer);
extern void copy_locks_ask_ahead(PeerConnection *peer);	/* see peer_send_ahead() */

/* Raises 55000 if not even the relations can be locked. */
extern void copy_locks_check(const CopyLocks *locks);

/* The same before this node drops the objects that the query lists for the schema, as ($1). */
extern void copy_locks_check_drop(const CopyLocks *locks, const char *query, const char *schema_name);

#endif							/* QUORUM_COPY_LOCKS_H */
