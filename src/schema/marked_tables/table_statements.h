/*
 * table_statements.h
 *	  Decides whether a statement on a marked table is local, shared or refused.
 *
 * A marked table is one that quorum.replicate() replicates by itself.  Its name, columns, defaults,
 * constraints and unique indexes are the same on all nodes.  Everything else is each node's own: plain
 * indexes, triggers, policies, row security, owner, privileges, storage, comments and sequences.
 *
 * Process: client backends and apply workers.  Takes no locks.
 */
#ifndef QUORUM_TABLE_STATEMENTS_H
#define QUORUM_TABLE_STATEMENTS_H

#include "postgres.h"

#include "nodes/parsenodes.h"
#include "storage/lockdefs.h"

typedef enum TableScope
{
	TABLE_LOCAL,				/* runs on this node alone */
	TABLE_SHARED,				/* runs on all nodes (table_ddl.h) */
	TABLE_REFUSED				/* by guard.c */
} TableScope;

typedef struct TableStatement
{
	TableScope	scope;

	/* The rest is not needed for TABLE_LOCAL. */
	List	   *names;			/* RangeVar *: tables or indexes; only DROP can have several */
	LOCKMODE	lock_mode;		/* on their tables */
	const char *action;			/* completes "cannot ... replicated table" */
	const char *hint;			/* for TABLE_REFUSED; may be NULL */
	bool		cascades;		/* it may drop local objects that depend on the tables */
	bool		converts;		/* it changes a column's type, and so rebuilds local foreign keys */
} TableStatement;

/* What the statement is if its names are those of marked tables.  Only its syntax counts. */
extern TableStatement table_statement_classify(Node *statement);

/* The marked table that this relation is, or of which it is a shared index; else InvalidOid. */
extern Oid	marked_table_of(Oid relid);

#endif							/* QUORUM_TABLE_STATEMENTS_H */
