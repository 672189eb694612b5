/*
 * foreign_tables.h
 *	  A transaction may write replicated tables or foreign tables (postgres_fdw), but not both.
 *	  Runs in client backends.
 *
 * The foreign server commits before the quorum is asked.  If the transaction were then rejected,
 * the foreign rows would remain.
 */
#ifndef QUORUM_FOREIGN_TABLES_H
#define QUORUM_FOREIGN_TABLES_H

#include "postgres.h"

#include "access/xact.h"

/* Has the current transaction written a foreign table? */
extern bool foreign_tables_are_written(void);

/* At the end of each transaction. */
extern void foreign_tables_forget(void);

/* Called by hooks.c at the events of each transaction. */
extern void foreign_tables_subxact(SubXactEvent event, SubTransactionId id, SubTransactionId parent_id);

#endif							/* QUORUM_FOREIGN_TABLES_H */
