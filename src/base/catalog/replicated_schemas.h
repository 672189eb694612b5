/*
 * replicated_schemas.h
 *	  A per-process cache of quorum.replicated_schema, which lists the schemas that are replicated
 *	  as a whole (schema/).
 *
 * The list is empty if the extension is older than 1.1, or if neither quorum.replicate_schema() nor
 * quorum.replicate_database() has been called.
 *
 * Process: any with a database connection, inside a transaction.
 */
#ifndef QUORUM_REPLICATED_SCHEMAS_H
#define QUORUM_REPLICATED_SCHEMAS_H

#include "postgres.h"

#include "storage/lockdefs.h"

extern bool replicated_schemas_exist(void);
extern bool schema_is_replicated(Oid schema);

/*
 * Has quorum.replicate_database() been called?  That covers all present and future schemas, and
 * objects outside any schema.  It is stored as a row with an empty name.
 */
extern bool database_is_replicated(void);

/*
 * Is the database replicated with everything in it?  Then a COMMIT that would leave something behind
 * fails, and large objects, the rows of extensions' tables and OIDs enter the log.  False if version
 * 1.1 replicated the database, until quorum.replicate_database() is called again.
 */
extern bool database_capture_is_complete(void);

/*
 * The label of complete capture is there, but the database's row is not.  That is damage, unless a
 * commit came between the two lookups; state_damage_find() can tell.
 */
extern bool database_list_looks_lost(void);

/*
 * For checks before an adoption: this process answers as if the whole database were replicated.  The
 * caller writes nothing meanwhile, and switches it off also after an error.
 */
extern void replicated_schemas_assume_database(bool assumes);

/* Writes the label to this node's pg_seclabel only.  The caller replicates the change. */
extern void database_capture_set_complete(bool is_complete);

/*
 * Is the relation in a replicated schema, and not local?  If so, its definition is replicated, and
 * the rules for individually replicated tables do not apply.
 */
extern bool relation_has_replicated_schema(Oid relid);

/*
 * Locks quorum.replicated_schema; returns false if that does not exist.  A transaction with DDL
 * holds ROW EXCLUSIVE until it ends, so SHARE ROW EXCLUSIVE blocks all DDL.
 */
extern bool replicated_schemas_lock(LOCKMODE mode);

/*
 * Takes the lock that lets only one node at a time run DDL in multi-primary mode.  This node's
 * sessions take it in ROW EXCLUSIVE mode, and sessions that other nodes open here for their DDL in
 * SHARE mode.  It is held until the transaction ends, even after a rollback to a savepoint.
 */
extern void replicated_schemas_lock_ddl(LOCKMODE mode);

/* Releases that lock early, however often it was taken in this mode. */
extern void replicated_schemas_unlock_ddl(LOCKMODE mode);

/* After changing quorum.replicated_schema. */
extern void replicated_schemas_invalidate(void);

#endif							/* QUORUM_REPLICATED_SCHEMAS_H */
