/*
 * ddl_locks.h
 *	  Predicts whether a statement is replicated, and which tables it will lock against writers.
 *
 * Both are guesses from the statement's names, so that the writers on other nodes can be made to wait
 * before it runs.  The statement's effects (ddl_effects.h) and certification catch what they miss.
 *
 * Process: the client backend that runs the statement.
 */
#ifndef QUORUM_DDL_LOCKS_H
#define QUORUM_DDL_LOCKS_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "nodes/primnodes.h"
#include "storage/lockdefs.h"

typedef struct TableLock
{
	Oid			relid;
	LOCKMODE	mode;			/* SHARE or stronger */
} TableLock;

/* False if the object is temporary or local, or if IF NOT EXISTS will find it. */
extern bool ddl_relation_is_replicated(const RangeVar *name);
extern bool ddl_creates_replicated(Node *statement);
extern bool ddl_drops_replicated(Node *statement);

/*
 * These return lists of TableLock * for tables of replicated schemas.  They include partitions and
 * children, and the tables at the other end of foreign keys.
 */
extern List *ddl_locks_of_relation(const RangeVar *name, LOCKMODE mode);
extern List *ddl_locks_of_create_table(Node *node);
extern List *ddl_locks_of_alter_table(Node *node);
extern List *ddl_locks_of_drop(Node *node);
extern List *ddl_locks_of_trigger(Node *node);
extern List *ddl_locks_of_label(Node *node);
extern List *ddl_locks_of_enum(Node *node);
extern List *ddl_locks_of_domain(Node *node);

/* For all tables of a schema, or with InvalidOid of the database. */
extern List *ddl_table_locks_of_schema(Oid schema, LOCKMODE mode);

#endif							/* QUORUM_DDL_LOCKS_H */
