/*
 * statement_kinds.h
 *	  One row for each kind of utility statement: what DDL replication does with it.
 *
 * capture/ddl_capture.c follows the row on the origin, and ddl_replay.c on a replica.  What all kinds
 * have in common is in those two files.  Steps that surround every utility statement, replicated or
 * not, are listed in hooks.c.
 */
#ifndef QUORUM_STATEMENT_KINDS_H
#define QUORUM_STATEMENT_KINDS_H

#include "postgres.h"

#include "storage/lockdefs.h"

#include "schema/common/ddl_statement.h"

typedef enum StatementClass
{
	STATEMENT_REFUSED,			/* has no row, and fails in a replicated database */
	STATEMENT_LOCAL,			/* its text never enters the log, though its rows may */
	STATEMENT_CONTAINER,		/* the statements that it runs are judged one by one */
	STATEMENT_REPLICATED		/* enters the log if it has touched a replicated object */
} StatementClass;

/* Functions that are called in order.  Unused places are NULL. */
#define MAX_DDL_ACTIONS 5
typedef void (*DdlActions[MAX_DDL_ACTIONS]) (DdlStatement *statement);

/* Every field but the class is optional, and applies to STATEMENT_REPLICATED only. */
typedef struct StatementKind
{
	StatementClass class;
	bool		(*only_if) (Node *statement);	/* false: this statement is local after all */
	bool		even_as_subcommand; /* replicas do not run the statement that contains it */
	int			constants;		/* the DdlConstants of its record */

	/*
	 * The target.  If that is one existing relation, `relation` is the offset of its RangeVar *.
	 * Otherwise names_replicated() can tell that the other nodes need no locks.
	 */
	size_t		relation;
	bool		(*names_replicated) (Node *statement);

	/* The locks that it takes on all nodes before it runs, in multi-primary mode. */
	LOCKMODE	lock_mode;		/* on `relation` and its children */
	List	   *(*locks) (Node *statement); /* or any list of TableLock * */
	bool		locks_origin;	/* PostgreSQL does not take them, so we do, in either mode */
	bool		(*is_concurrent) (Node *statement); /* true: concurrently.h takes the locks */

	/* On the origin, in this order.  Only `targets` is called for a statement of ddl_local.h. */
	bool		runs_script;	/* the rows that the script writes follow it (extension_tables.h) */
	DdlActions	check;			/* refusals and further locks, before anything is recorded */
	DdlActions	before;			/* notes what cannot be seen afterwards; then it runs */
	DdlActions	targets;		/* adds the effects that the server does not report */
	DdlActions	after;			/* refusals, whatever the statement has touched */
	DdlActions	admit;			/* refusals, from here on only if it touched a replicated object */
	DdlActions	rows;			/* decides which rows follow the record */
	DdlActions	describe;		/* completes the record, once new tables are registered */

	/* On a replica, in this order.  If one of the first three lists stops, the statement is skipped. */
	DdlActions	receive;		/* before anything is changed */
	DdlActions	adapt;			/* rewrites the parse tree; also for the statements of a script */
	DdlActions	prepare;		/* makes ready what the statement needs; then it runs */
	DdlActions	finish;			/* corrects its result, before the effects are compared */
	DdlActions	last;			/* once new tables are registered */
} StatementKind;

/* Never NULL: a statement without a row gets an empty one. */
extern const StatementKind *statement_kind(const Node *statement);

/* The existing relation that the statement changes, or NULL. */
extern const RangeVar *statement_relation(const Node *statement);

/* Returns false if an action has set `stop`, which skips the rest of the list. */
extern bool ddl_run_actions(const DdlActions actions, DdlStatement *statement);

#endif							/* QUORUM_STATEMENT_KINDS_H */
