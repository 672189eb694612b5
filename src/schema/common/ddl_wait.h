/*
 * ddl_wait.h
 *	  After a migration, COMMIT gives the other nodes a moment to apply it.  Process: client backend.
 */
#ifndef QUORUM_DDL_WAIT_H
#define QUORUM_DDL_WAIT_H

/* The current transaction changes replicated definitions. */
extern void ddl_wait_at_commit(void);

#endif							/* QUORUM_DDL_WAIT_H */
