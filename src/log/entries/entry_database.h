/*
 * entry_database.h
 *	  Which database an entry of the chosen log belongs to.
 *
 * Write sets and chunks of changes carry the tag of their database (base/catalog/instance.h), unless
 * that is the home database.  These functions read only the first bytes of an entry, which are not
 * checked against its CRC.  Whoever applies the entry checks the tag again.
 */
#ifndef QUORUM_ENTRY_DATABASE_H
#define QUORUM_ENTRY_DATABASE_H

#include "postgres.h"

#include "log/entries/chosen_log.h"

/* The tag of a write set that takes effect, or of a chunk of changes.  0 for any other entry. */
extern uint32 entry_database_tag(const LogItem *item);

/* Must this write set keep its place in the log even among the entries of other databases? */
extern bool entry_orders_databases(const LogItem *item);

#endif							/* QUORUM_ENTRY_DATABASE_H */
