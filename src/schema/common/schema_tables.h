/*
 * schema_tables.h
 *	  Registers the tables of replicated schemas.
 *
 * An ordinary table gets its table ID and the capture triggers in the statement that creates it.
 *
 * Process: the client backend that runs a statement, and the apply workers that replay it; inside
 * the statement's transaction.
 */
#ifndef QUORUM_SCHEMA_TABLES_H
#define QUORUM_SCHEMA_TABLES_H

#include "postgres.h"

#include "nodes/nodes.h"
#include "nodes/pg_list.h"

#include "schema/common/ddl_effects.h"
#include "schema/common/ddl_record.h"

/*
 * Are this relation's rows replicated? Those of local tables are not, nor are those of unlogged
 * tables, which a crash empties on one node alone. Those of an extension's table are replicated
 * only if the database's capture is complete.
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

/*
 * Unregisters those altered tables (ObjectAddress *) whose rows are no longer replicated, and ends the
 * interleaving of their sequences.
 */
extern void schema_tables_forget_unfit(const List *objects);

/*
 * Interleaves the new sequences of the replicated tables among the same objects
 * (log/sequences/interleaving.h). Returns the OIDs of the tables that have such sequences.
 */
extern List *schema_tables_interleave_sequences(const List *objects);

/*
 * After any statement: updates our catalog tables for renamed or moved tables and schemas.
 * `effects` is NULL if they are not known.
 */
extern void schema_tables_follow(Node *statement, const DdlEffects *effects);

/*
 * schema_do_own_work() runs internal statements, which are not captured and do not fire users'
 * event triggers. schema_at_own_work() is true meanwhile.
 */
extern bool schema_at_own_work(void);
extern void schema_do_own_work(void (*action) (void *argument), void *argument);

#endif							/* QUORUM_SCHEMA_TABLES_H */
