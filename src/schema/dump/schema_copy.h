/*
 * schema_copy.h
 *	  Installs the donor's replicated schemas in an initial sync or a resync (replica/resync/).
 *
 * Process: apply worker.
 */
#ifndef QUORUM_SCHEMA_COPY_H
#define QUORUM_SCHEMA_COPY_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "schema/dump/copy_locks.h"
#include "schema/dump/schema_rebuild.h"
#include "transaction/remote/peer_query.h"

/* Must be the first query of the donor's transaction. Returns SchemaRecords (ddl_record.h) without tables. */
extern List *schema_copy_ask(PeerConnection *peer);
extern void schema_copy_ask_ahead(PeerConnection *peer);

/*
 * Makes this node's schemas equal to the donor's. One that is equal already keeps its tables; the
 * others are rebuilt.
 */
extern void schema_copy_install(List *schemas, const CopyLocks *locks, LocalLoss allowed);

/*
 * Changes nothing.  Raises the error that schema_copy_install() would raise for local objects that it may not
 * drop.  That needs none of the donor's roles.
 */
extern void schema_copy_try(const List *schemas, const CopyLocks *locks);

/*
 * Runs only the part of a complete database's script that concerns the roles and the properties of
 * the database.  It drops no role.
 */
extern void schema_copy_install_roles(const List *schemas);

/*
 * Finds a table that schema_copy_install() has created or kept. If it is not registered yet,
 * empties it and registers it with this ID. Returns InvalidOid if no replicated schema has it.
 */
extern Oid	schema_copy_take_table(const char *schema_name, const char *table_name, uint64 table_id,
								   uint32 origin_node);

#endif							/* QUORUM_SCHEMA_COPY_H */
