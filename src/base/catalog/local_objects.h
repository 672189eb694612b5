/*
 * local_objects.h
 *	  Which tables, views, sequences, indexes and schemas stay on this node, though they are where everything is replicated: made with quorum.ddl = 'local'.
 *
 * Process: any with a database connection, inside a transaction.  A security label says so: it goes with the object, and no other node ever gets it.
 */
#ifndef QUORUM_LOCAL_OBJECTS_H
#define QUORUM_LOCAL_OBJECTS_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* For queries on pg_seclabel. */
#define LOCAL_OBJECT_PROVIDER "pg_quorum"

/* Lets this process restore the labels from a dump. */
extern void local_objects_register_provider(void);

extern bool object_is_local(Oid class_id, Oid object_id);
extern void object_make_local(Oid class_id, Oid object_id);

/* Oid, palloc'd. */
extern List *local_schemas(void);

#endif							/* QUORUM_LOCAL_OBJECTS_H */
