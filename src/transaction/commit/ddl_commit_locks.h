/*
 * ddl_commit_locks.h
 *	  Keeps related DDL from committing while a transaction with DDL commits (P14), and lets unrelated
 *	  DDL pass (P21).
 *
 * Statements note what they depend on and what they change, and COMMIT locks all of it.  A note lasts
 * until the end of the transaction, even if its savepoint is rolled back.
 *
 * Process: client backend.
 */
#ifndef QUORUM_DDL_COMMIT_LOCKS_H
#define QUORUM_DDL_COMMIT_LOCKS_H

#include "postgres.h"

/* The transaction changes the catalogs or the properties of that database. */
extern void ddl_commit_changes_database(Oid database);

/* It copies that database. */
extern void ddl_commit_uses_database(Oid database);

/* It drops that role, or changes what the role may do. */
extern void ddl_commit_changes_role(Oid role);

/* It runs as that role, or names it. */
extern void ddl_commit_uses_role(Oid role);

/* Any other DDL may be related to it.  That is also assumed of a transaction that notes nothing. */
extern void ddl_commit_changes_anything(void);

/*
 * Waits until no related transaction is committing on this node, and keeps those out until this one
 * has ended.  Returns false if that concerns all DDL.
 */
extern bool ddl_commit_lock(void);

#endif							/* QUORUM_DDL_COMMIT_LOCKS_H */
