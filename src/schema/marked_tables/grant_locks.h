/*
 * grant_locks.h
 *	  Orders GRANT and REVOKE with the marking of a table.
 *
 * PostgreSQL changes privileges without locking the relation.  A statement that overlapped a marking would count
 * as local, but be missing from the definition that the other nodes get.  These locks conflict only with each
 * other, and last until the end of the transaction.
 */
#ifndef QUORUM_GRANT_LOCKS_H
#define QUORUM_GRANT_LOCKS_H

#include "postgres.h"

#include "nodes/parsenodes.h"

/* Call it before deciding whether the statement concerns a marked table. */
extern void grant_locks_for_statement(const GrantStmt *grant);

/* Call it before reading the privileges of the table and its sequences. */
extern void grant_locks_for_marking(Oid relid);

#endif							/* QUORUM_GRANT_LOCKS_H */
