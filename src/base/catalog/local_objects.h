/*
 * local_objects.h
 *	  Tracks the tables, views, sequences, indexes and schemas that were created with quorum.ddl =
 *	  'local', and so stay on this node even in a replicated schema or database.  A node's own triggers on
 *	  marked tables are tracked in the same way.
 *
 * A security label marks them.  It is dropped with the object, and is never replicated.
 *
 * Process: any with a database connection, inside a transaction.
 */
#ifndef QUORUM_LOCAL_OBJECTS_H
#define QUORUM_LOCAL_OBJECTS_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* For queries on pg_seclabel. */
#define LOCAL_OBJECT_PROVIDER "pg_quorum"

/*
 * Labels that are the same on all nodes have a provider of their own.  Unlike a column in a table of
 * the extension, a label also works on a node whose extension has not been updated yet.
 */
#define CLUSTER_LABEL_PROVIDER "pg_quorum_cluster"
#define LOCAL_ROWS_LABEL "local rows"	/* on a table: see table_keeps_rows_local() */
#define COMPLETE_LABEL "complete"	/* on quorum.replicated_schema: see database_capture_is_complete() */

/* Lets this process restore the labels from a dump. */
extern void local_objects_register_provider(void);

extern bool object_is_local(Oid class_id, Oid object_id);
extern void object_make_local(Oid class_id, Oid object_id);
extern void object_make_shared(Oid class_id, Oid object_id);

/* quorum.keep_rows_local(): all nodes have the table's definition, and each has its own rows. */
extern bool table_keeps_rows_local(Oid relid);

extern bool relation_has_cluster_label(Oid relid, const char *label);

/* These return palloc'd lists of OIDs. */
extern List *local_schemas(void);
extern List *local_relations(void);
extern List *tables_with_local_rows(void);

#endif							/* QUORUM_LOCAL_OBJECTS_H */
