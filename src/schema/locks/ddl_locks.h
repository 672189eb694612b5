/*
 * ddl_locks.h
 *	  Before a statement runs: whether it is for all nodes, and which tables it will lock so that nobody can write to them.
 *
 * Process: the client backend that runs the statement, where each node takes writes.  Both are guesses from its names, good enough to have others wait in time.  What they miss is
 * judged by the effects of the statement (ddl_effects.h), and by certification.
 */
#ifndef QUORUM_DDL_LOCKS_H
#define QUORUM_DDL_LOCKS_H

#include "postgres.h"

#include "nodes/nodes.h"
#include "nodes/pg_list.h"
#include "storage/lockdefs.h"

typedef struct TableLock
{
	Oid			relid;
	LOCKMODE	mode;			/* SHARE or stronger */
} TableLock;

/* Not what is temporary, of this node alone, or there already. */
extern bool ddl_is_for_all(Node *statement);

/* TableLock *: tables of replicated schemas, with partitions and children, and those at the other end of foreign keys. */
extern List *ddl_table_locks(Node *statement);

/* All of a schema; InvalidOid: of the database. */
extern List *ddl_table_locks_of_schema(Oid schema, LOCKMODE mode);

#endif							/* QUORUM_DDL_LOCKS_H */
