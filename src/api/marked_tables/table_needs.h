/*
 * table_needs.h
 *	  The objects that a table's definition depends on, apart from its own parts: types, functions,
 *	  collations, standalone sequences and the roles of policies.  Runs in client backends.
 *
 * While replication of a table starts, these objects must stay as they were when they were checked,
 * here and on the other nodes.  Otherwise those nodes could not create the table.
 */
#ifndef QUORUM_TABLE_NEEDS_H
#define QUORUM_TABLE_NEEDS_H

#include "postgres.h"

/*
 * Returns the list as text for table_needs_hold(), or NULL if it is empty.  The table's creation
 * may be rolled back between the two calls.
 */
extern char *table_needs(Oid relid);

/*
 * Keeps the objects from being dropped, renamed or altered until the end of the transaction.  May
 * wait; the caller must detect objects that were dropped in the meantime.
 */
extern void table_needs_hold(const char *needs);

#endif							/* QUORUM_TABLE_NEEDS_H */
