/*
 * schema_tables.h
 *	  The tables of replicated schemas: each ordinary one has a number and our triggers from the statement on that makes it.
 *
 * Process: the client backend that runs a statement, and the apply workers that run it again; inside its transaction.
 */
#ifndef QUORUM_SCHEMA_TABLES_H
#define QUORUM_SCHEMA_TABLES_H

#include "postgres.h"

#include "nodes/nodes.h"
#include "nodes/pg_list.h"

#include "schema/common/ddl_record.h"

/*
 * Are rows of that relation to travel?  Not those of unlogged tables, which a crash empties on one node alone, nor those of this node alone.
 * Those of an extension's table do only if the database's capture is complete.
 */
extern bool schema_table_has_rows(Oid relid);

/* Those of the relations (Oid) for which that is true once the whole database is replicated. */
extern List *schema_tables_to_adopt(const List *relids);

/* The table that a log entry names.  It is an error if this node lacks it. */
extern Oid	schema_table_find(const DdlTable *table);

extern bool schema_table_has_pages(Oid relid);

/* In an apply worker: removes all rows, before those of the origin arrive. */
extern void schema_table_empty(Oid relid);

extern void schema_table_register(Oid relid, uint64 table_id, uint32 origin_node);

/* After a statement that has dropped these relations and schemas (names). */
extern void schema_tables_forget(List *relids, List *schema_names);

/* Of objects (ObjectAddress *) that a statement has altered: tables whose rows no longer travel. */
extern void schema_tables_forget_unfit(const List *objects);

/* Of the same objects: new sequences of replicated tables give this node's share of their numbers (log/sequences/number_shares.h).  Returns the tables (Oid) that have such ones. */
extern List *schema_tables_share_numbers(const List *objects);

/* After any statement, as the server parsed it: follows the names that it has changed. */
extern void schema_tables_follow(Node *statement);

/* True while this module itself runs statements: they are not noted, and no event trigger of a user sees them. */
extern bool schema_at_own_work(void);
extern void schema_do_own_work(void (*action) (void *argument), void *argument);

#endif							/* QUORUM_SCHEMA_TABLES_H */
