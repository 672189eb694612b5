/*
 * database_changes.h
 *	  What each action of a DatabaseRecord does to the shared catalogs, on the origin and on replicas.
 *
 * Process: client backends and workers, inside a transaction.
 */
#ifndef QUORUM_DATABASE_CHANGES_H
#define QUORUM_DATABASE_CHANGES_H

#include "postgres.h"

#include "schema/databases/database_record.h"

/*
 * On the origin, after all checks: makes the change, and adds the record to the write set.  For
 * DATABASE_CREATE and DATABASE_RENAME, PostgreSQL must have run the statement already.
 */
extern void database_change(const DatabaseRecord *record);

/* Applies a WRITESET_DATABASE_COMMAND. */
extern void database_change_apply(WriteSetReader *reader, uint64 tag, uint32 origin_node);

/* For a resync: makes the change as a replica would, without a log entry. */
extern void database_change_locally(const DatabaseRecord *record);

/* Names that begin like this are ours.  A tag follows. */
#define DROPPED_PREFIX "pg_quorum_dropped_"
#define REPLACED_PREFIX "pg_quorum_replaced_"

/* For a database that an adoption has replaced: drops it, or keeps it under a name like the old one. */
extern void database_settle_replaced(Oid replaced, const char *old_name, bool drops);

/* Raises 55006 if the database has a subscription on this node, as DROP DATABASE does. */
extern void database_refuse_subscriptions(Oid database);

/* When the node leaves its cluster: all databases become local. */
extern void databases_leave_cluster(void);

#endif							/* QUORUM_DATABASE_CHANGES_H */
