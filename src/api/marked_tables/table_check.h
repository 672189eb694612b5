/*
 * table_check.h
 *	  Can this table be replicated, and can this node take it?  Process: client backends.
 */
#ifndef QUORUM_TABLE_CHECK_H
#define QUORUM_TABLE_CHECK_H

#include "postgres.h"

#include "access/xact.h"
#include "nodes/pg_list.h"
#include "utils/relcache.h"

/*
 * On the node where quorum.replicate() runs, with the table locked: raises a clear error (0A000, 42809 or 55000) if the table is of a
 * kind that the log cannot carry.  Whether it is replicated already is not asked here.  `marked` has the OIDs of all tables of the call.
 */
extern void check_table_is_replicable(Relation relation, const List *marked);

/* One of those checks: raises 0A000 if a role other than the owner has granted a privilege on the table. */
extern void check_grantors(Oid relid);

/* Raises 55000 if this transaction has created or changed the table. */
extern void check_visible_to_others(Relation relation);

/*
 * For a table that stops being replicated: raises 2BP01 if a replicated table references it.  Within a cycle of
 * foreign keys, only COMMIT does.
 */
extern void check_no_replicated_dependents(Oid relid);

/* Columns and keys as a text that is the same on all nodes: quorum.table_shape().  palloc'd. */
extern char *table_shape(Oid relation_id);

/*
 * On a node that is to get the table: why a table of that name and shape could not be taken, as a sentence for DETAIL; NULL if it can,
 * because there is none, or an empty one of the same shape.  That it has rows is no reason if has_rows is not NULL: it is told there.
 */
extern char *table_unfit_reason(const char *schema_name, const char *table_name, const char *shape, bool *has_rows);

/* A table that another node replicates, and that is missing here. */
typedef struct IncomingTable
{
	const char *schema_name;
	const char *table_name;
	const char *shape;
	const char *definition;
	bool		is_outdated;	/* not missing: an older version of it is to be altered */
	bool		is_kept;		/* not missing: an equal copy of it is to take the rules */
	bool		may_lose_rules; /* for is_kept */
} IncomingTable;

/*
 * Creates these parts of the table (table_definition.h), which the caller must roll back; or returns why
 * it cannot.  Foreign keys need no trial, since the tables that they reference are replicated too.
 */
extern char *table_unmakeable_reason(const IncomingTable *table, int parts);

/* Can they be made here, one beside the other?  NULL: yes; else why not, as a sentence, and *which.  All of it is rolled back.  `tables`: of IncomingTable. */
extern char *tables_unmakeable_reason(List *tables, const IncomingTable **which);

extern bool table_exists(const char *schema_name, const char *table_name);

/*
 * Of one that exists and is not unfit: what is other in it than in what `definition` would make here, constraints included, as a sentence; NULL if nothing is.
 * Without overwrite, the defaults that it would lose count too.
 */
extern char *table_differs_reason(const char *schema_name, const char *table_name, const char *definition, bool overwrite);

/* A copy keeps its own indexes.  Why apply could not maintain one of them, as a sentence; or NULL. */
extern char *table_unfit_index_reason(const char *schema_name, const char *table_name);

/*
 * Of a table that is there already, with the right columns and keys: what makes its contents or its changes others than those of the log, as no
 * table with that could be replicated; NULL if there is nothing.
 */
extern char *table_unshared_property(Relation relation);

/* Called by hooks.c.  A marked table that the transaction has altered must still be replicable. */
extern void table_check_xact(XactEvent event);

#endif							/* QUORUM_TABLE_CHECK_H */
