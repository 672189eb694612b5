/*
 * foreign_tables.h
 *	  A transaction writes replicated tables, or foreign ones (postgres_fdw), not both.  Process: client backend.
 *
 * The foreign server is told to commit before the quorum is asked.  If that says no, the foreign rows stay.
 */
#ifndef QUORUM_FOREIGN_TABLES_H
#define QUORUM_FOREIGN_TABLES_H

#include "postgres.h"

#include "access/xact.h"

/* Has the current transaction written one? */
extern bool foreign_tables_are_written(void);

/* At the end of each transaction. */
extern void foreign_tables_forget(void);

/* Called by hooks.c at the events of each transaction. */
extern void foreign_tables_subxact(SubXactEvent event, SubTransactionId id, SubTransactionId parent_id);

#endif							/* QUORUM_FOREIGN_TABLES_H */
