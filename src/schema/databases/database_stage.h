/*
 * database_stage.h
 *	  What this node has yet to do about a database, kept in a shared security label.
 *
 * A process cannot change another database's contents.  So a transaction that needs such a change
 * sets the stage, and a worker makes the change later, also after a crash.  Unlike the tag
 * (base/catalog/instance.h), the stage differs between nodes.
 *
 * Process: any with a database connection, inside a transaction.
 */
#ifndef QUORUM_DATABASE_STAGE_H
#define QUORUM_DATABASE_STAGE_H

#include "postgres.h"

#include "nodes/pg_list.h"

typedef enum DatabaseStage
{
	STAGE_NONE,
	STAGE_NEEDS_EXTENSION,		/* it is to be installed or updated */
	STAGE_ADOPTING,				/* this node's copy is about to become replicated */
	STAGE_RECEIVING,			/* it is empty, and waits for another node's copy */
	STAGE_RELEASED,				/* it is local, but may still have the extension and its triggers */
	STAGE_REPLACED,				/* it is local, and closed because an adoption takes its name */
	STAGE_DROPPED				/* its row and its files are to be removed */
} DatabaseStage;

extern DatabaseStage database_stage(Oid database);

/* All entries that had been chosen when the stage was set have this log index at most. */
extern uint64 database_stage_index(Oid database);

/* Also asks for the worker that acts on the stage. */
extern void database_set_stage(Oid database, DatabaseStage stage);

/* Take this before acting on a stage.  It is held to the end of the transaction. */
extern void database_stage_lock(Oid database);

/* The same for a database that is marked as dropped.  Returns false if it has been deleted meanwhile. */
extern bool database_stage_lock_dropped(Oid database);

/* Is the stage STAGE_ADOPTING or STAGE_RECEIVING? */
extern bool database_adoption_is_open(Oid database);

/* For the admission of a node, after adoption_refuse_join_if_unfinished() has taken its lock. */
extern void databases_refuse_join_while_adopting(void);

/* The OIDs of all databases of the server. */
extern List *all_databases(void);

#endif							/* QUORUM_DATABASE_STAGE_H */
