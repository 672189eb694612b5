/*
 * column_order.h
 *	  Gives a table that a pg_dump script creates the column order of the dumped table.
 *
 * Rows and composite values are replicated by column position.  pg_dump does not preserve positions:
 * it prints an inheritance child's own columns only, and CREATE TABLE puts the inherited ones first.
 * So the order is sent with the script, as these statements:
 *
 *		SELECT 'column order', schema, relation, column, ...;
 *
 * Dropped columns have no position.  Process: the apply worker, and the backend that makes the script.
 */
#ifndef QUORUM_COLUMN_ORDER_H
#define QUORUM_COLUMN_ORDER_H

#include "postgres.h"

#include "nodes/parsenodes.h"

/* Returns those statements as one text.  $1 is a schema name, or '' for the database. */
extern const char column_order_query[];

/* The same for this node.  Raises an error if a member could not reproduce the order. */
extern char *column_order_statements(const char *schema_name);

/* The orders that the statements (RawStmt *) of a script give. */
extern List *column_orders_in(const List *statements);

/* The OIDs of this node's relations that have other columns, or another order. */
extern List *column_order_differences(const List *orders);

/* Raises an error if there is such a relation. */
extern void column_order_check(const List *orders);

/* Runs the statement if it creates an inheritance child, and returns whether it does. */
extern bool column_order_create_child(RawStmt *statement, const char *script, const List *orders);

#endif							/* QUORUM_COLUMN_ORDER_H */
