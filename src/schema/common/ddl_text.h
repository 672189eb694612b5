/*
 * ddl_text.h
 *	  The text of a statement as other nodes are to run it.  Process: the client backend that runs the statement.
 */
#ifndef QUORUM_DDL_TEXT_H
#define QUORUM_DDL_TEXT_H

#include "postgres.h"

#include "nodes/parsenodes.h"
#include "nodes/plannodes.h"

/* Its own part of what the client has sent, and where that begins. */
extern char *ddl_text(const PlannedStmt *statement, const char *query, int *location);

/* CREATE TABLE AS and its like, or CREATE MATERIALIZED VIEW, also within EXPLAIN ANALYZE; NULL: it is none. */
extern CreateTableAsStmt *ddl_made_by_query(Node *statement);

/* Only if it makes a table: other nodes get that by ddl_text_of_table(), and its rows. */
extern CreateTableAsStmt *ddl_table_by_query(Node *statement);

/* CREATE TABLE (LIKE t), where only this node has t: the other nodes get the table by the next function, too. */
extern bool ddl_copies_own_table(Node *statement);

/* CREATE TABLE with the columns that the table has; `into` has the options. */
extern char *ddl_text_of_table(Oid relid, const IntoClause *into);

/* DROP of relations of replicated schemas and others (temporary ones, say) at once, before it runs: what is left for the other nodes.  NULL: it is not mixed. */
extern char *ddl_text_of_drop(const DropStmt *statement);
extern bool ddl_is_relation(ObjectType type);	/* that it can tell apart */

/* CREATE EXTENSION or ALTER EXTENSION UPDATE, after it has run: in the same version. */
extern char *ddl_text_of_extension(const char *name, Node *statement);

#endif							/* QUORUM_DDL_TEXT_H */
