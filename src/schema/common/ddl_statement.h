/*
 * ddl_statement.h
 *	  A DDL statement in progress, as the actions in its row (statements/statement_kinds.h) see it.
 */
#ifndef QUORUM_DDL_STATEMENT_H
#define QUORUM_DDL_STATEMENT_H

#include "postgres.h"

#include "nodes/parsenodes.h"

#include "schema/common/ddl_effects.h"
#include "schema/common/ddl_record.h"

typedef struct DdlStatement
{
	Node	   *node;			/* on the origin a copy, because the server changes its own */
	DdlRecord	record;
	DdlEffects	effects;		/* known once the statement has run */
	struct TableBefore *marked; /* table_ddl.c */
	bool		stop;			/* set by an action: see ddl_run_actions() */

	/* On the origin */
	const char *query;			/* all that the client sent */
	int			location;		/* where record.statement begins in it */
	const RangeVar *relation;	/* see StatementKind */
	bool		is_concurrent;	/* it runs in several transactions (concurrently.h) */
	bool		creates_table;	/* new_table_rows.h */
	Oid			left_schema;	/* the replicated schema that an extension is moved out of */
	List	   *labels;			/* security_labels.c */
	List	   *functions;		/* rule_constants.c */
	struct AlteredTable *altered;	/* ddl_rows.c */
	List	   *prerequisites;	/* char *: statements that replicas must run first */
	List	   *filled;			/* OIDs of the tables whose rows follow the record */
	Oid			filled_view;	/* the same for a materialized view */
	bool		view_stays_readable;	/* REFRESH ... CONCURRENTLY */

	/* On a replica */
	List	   *models;			/* ddl_models.c */
	List	   *checked;		/* ddl_checked.c */
	List	   *own_validity;	/* origin_validity.c */
	bool		fills_view;		/* this node must run the query of the new materialized view */
} DdlStatement;

#endif							/* QUORUM_DDL_STATEMENT_H */
