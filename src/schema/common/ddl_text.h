/*
 * ddl_text.h
 *	  The text of a statement as the other nodes are to run it.
 *
 * Process: the client backend that runs the statement.
 */
#ifndef QUORUM_DDL_TEXT_H
#define QUORUM_DDL_TEXT_H

#include "postgres.h"

#include "nodes/plannodes.h"

#include "schema/common/ddl_statement.h"

/* The statement's part of the query string, and where that part begins. */
extern char *ddl_text(const PlannedStmt *statement, const char *query, int *location);

/* The CREATE TABLE AS, SELECT INTO or CREATE MATERIALIZED VIEW, also under EXPLAIN ANALYZE, or NULL. */
extern CreateTableAsStmt *ddl_made_by_query(Node *statement);

/* The same, but NULL for a materialized view. */
extern CreateTableAsStmt *ddl_table_by_query(Node *statement);

/* Sends a plain CREATE TABLE in place of CREATE TABLE AS, or of a bare LIKE of a local table. */
extern void ddl_text_of_new_table(DdlStatement *statement);

/* Before a DROP of both replicated and other relations: sends a DROP of the replicated ones. */
extern void ddl_text_of_drop(DdlStatement *statement);
extern bool ddl_is_relation(ObjectType type);

/* After CREATE EXTENSION or ALTER EXTENSION UPDATE: a statement that names the installed version. */
extern char *ddl_text_of_extension(const char *name, Node *statement);

#endif							/* QUORUM_DDL_TEXT_H */
