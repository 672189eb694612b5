/*
 * table_statements.h
 *	  Decides whether a statement on a marked table is local, shared or refused.
 *
 * A marked table is one that quorum.replicate() replicates by itself.  Its name, columns, defaults,
 * constraints, unique indexes, sequences and rules (rule_statements.h) are the same on all nodes.  Plain
 * indexes, the tablespace, the CLUSTER mark and the replica identity change no result, and are each node's own.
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
	List	   *names;			/* RangeVar *: tables, indexes or sequences */
	LOCKMODE	lock_mode;		/* on their tables */
	const char *action;			/* completes "cannot ... replicated table" */
	const char *hint;			/* for TABLE_REFUSED, or if only some names are shared; may be NULL */
	bool		cascades;		/* it may drop local objects that depend on the tables */
	bool		converts;		/* it changes a column's type, and so rebuilds local foreign keys */
	bool		changes_rules;	/* release 1.5 would run it, or a part of it, on one node */
} TableStatement;

/* What the statement is if its names are those of marked tables. */
extern TableStatement table_statement_classify(Node *statement);

/* Unlike RangeVarGetRelid(), this leaves all errors to the statement.  InvalidOid if there is none. */
extern Oid	relation_named(const RangeVar *name);

/* The table of a unique index that counts as its definition.  InvalidOid for other indexes; else the argument. */
extern Oid	table_of_unique_index(Oid relid);

/* The marked table that this relation is, or of which it is a shared index; else InvalidOid. */
extern Oid	marked_table_of(Oid relid);

/* The same, and also for a sequence that a marked table owns, or uses in a default. */
extern Oid	marked_table_named(Oid relid);

/* On a replica: removes the commands that change only the origin. */
extern void table_statement_drop_local_commands(AlterTableStmt *statement);

extern bool is_name_of_our_trigger(const char *name);

#endif							/* QUORUM_TABLE_STATEMENTS_H */
