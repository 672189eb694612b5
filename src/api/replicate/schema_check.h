/*
 * schema_check.h
 *	  What must hold before a schema or the database is replicated.  Process: client backend.
 *
 * A schema of InvalidOid stands for the whole database.  The checks raise errors.
 */
#ifndef QUORUM_SCHEMA_CHECK_H
#define QUORUM_SCHEMA_CHECK_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* For queries whose $1 is the schema, or 0 for all that a replicated database has. */
#define IS_WANTED(column) \
	"(" column " = $1 OR ($1 = 0 AND " column " IN (SELECT oid FROM pg_namespace WHERE nspname !~ '^pg_' AND nspname NOT IN ('quorum', 'information_schema'))))"

/* Runs such a query under the latest snapshot.  Returns all rows, column by column. */
extern List *schema_query_texts(const char *sql, Oid schema);

/* This node takes writes.  Also keeps other nodes from changing the schema. */
extern void schema_check_writer(void);

/* The tables that quorum.replicate() was called for, and the event triggers that would fire on replicas. */
extern List *schema_marked_tables(Oid schema);
extern List *schema_replica_event_triggers(void);

/* Each raises an error for the first name in such a list. */
extern void schema_refuse_marked_tables(const List *names);
extern void schema_refuse_event_triggers(const List *names);

/* All objects in the schema (ObjectAddress *), and their check.  The schema must count as replicated. */
extern List *schema_objects(Oid schema);
extern void schema_check_objects(const List *objects);

#endif							/* QUORUM_SCHEMA_CHECK_H */
