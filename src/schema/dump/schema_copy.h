/*
 * schema_copy.h
 *	  Replicated schemas for a node that copies the tables (resync/), because the log that would lead there is no longer held.
 *
 * Process: apply worker.
 */
#ifndef QUORUM_SCHEMA_COPY_H
#define QUORUM_SCHEMA_COPY_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "schema/dump/copy_locks.h"
#include "transaction/remote/peer_query.h"

/*
 * Before a transaction there.  A donor with release 1.1 then holds off DDL until schema_copy_ask()
 * has read the schemas.  Returns false if the donor knows of no replicated schemas.
 */
extern bool schema_copy_hold(PeerConnection *peer);

/* As its first statement: what is to be here, a list of SchemaRecord (ddl_record.h) without tables. */
extern List *schema_copy_ask(PeerConnection *peer);

/* Makes the schemas here what they are there.  One that is the same keeps its tables; all others are emptied and made anew. */
extern void schema_copy_install(List *schemas, const CopyLocks *locks, bool may_drop_local_objects);

/* A table of such a schema is here by now; it gets that number. */
extern Oid	schema_copy_take_table(const char *schema_name, const char *table_name, uint64 table_id, uint32 origin_node);

#endif							/* QUORUM_SCHEMA_COPY_H */
