/*
 * replicated_schemas.h
 *	  Which schemas are replicated as a whole (schema/): a cache of quorum.replicated_schema in each process.
 *
 * Process: any with a database connection, inside a transaction.  In a database whose extension is older than 1.1, and in one where nobody has called
 * quorum.replicate_schema() or quorum.replicate_database(), there is none.
 */
#ifndef QUORUM_REPLICATED_SCHEMAS_H
#define QUORUM_REPLICATED_SCHEMAS_H

#include "postgres.h"

#include "storage/lockdefs.h"

extern bool replicated_schemas_exist(void);
extern bool schema_is_replicated(Oid schema);

/* All schemas that there are and will be, and what belongs to none: quorum.replicate_database().  It stands in the table under an empty name. */
extern bool database_is_replicated(void);

/*
 * Is the database replicated with everything in it?  Then a COMMIT that would leave something behind
 * fails, and large objects, the rows of extensions' tables and OIDs enter the log.  False if version
 * 1.1 replicated the database, until quorum.replicate_database() is called again.  True implies log
 * format 4, but this node's extension may still be at 1.1.
 */
extern bool database_capture_is_complete(void);

/*
 * The label of complete capture is there, but the database's row is not.  That is damage, unless a
 * commit came between the two lookups; state_damage_find() can tell.
 */
extern bool database_list_looks_lost(void);

/* Would quorum.replicate_database() make it true, if it were called on this node now? */
extern bool database_capture_can_be_complete(void);

/*
 * For checks before an adoption: this process answers as if the whole database were replicated.  The
 * caller writes nothing meanwhile, and switches it off also after an error.
 */
extern void replicated_schemas_assume_database(bool assumes);

/* Changes only this node, and writes pg_seclabel.  The caller tells the other nodes. */
extern void database_capture_set_complete(bool is_complete);

/* Is it in such a schema, and not made for this node alone?  Then its definition travels, and the rules for tables that were replicated one by one are not for it. */
extern bool relation_has_replicated_schema(Oid relid);

/*
 * Who changes the schema holds ROW EXCLUSIVE of quorum.replicated_schema to the end of his transaction; SHARE ROW EXCLUSIVE keeps all of them out.  False: there is
 * no such table.
 */
extern bool replicated_schemas_lock(LOCKMODE mode);

/*
 * Where each node writes, one at a time changes the schema.  Its own sessions hold that lock ROW EXCLUSIVE, to the end of the transaction whatever becomes of savepoints; the sessions
 * that others have here for their changes hold it SHARE.
 */
extern void replicated_schemas_take_turn(LOCKMODE mode);

/* After changing quorum.replicated_schema. */
extern void replicated_schemas_invalidate(void);

#endif							/* QUORUM_REPLICATED_SCHEMAS_H */
