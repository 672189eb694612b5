/*
 * ddl_adapt.h
 *	  Rewrites the parse tree of another node's statement, so that it does the same here.
 *
 * These are actions of statements/statement_kinds.c.  They stop a statement that concerns only roles
 * which this node lacks.
 *
 * Process: apply worker.
 */
#ifndef QUORUM_DDL_ADAPT_H
#define QUORUM_DDL_ADAPT_H

#include "postgres.h"

#include "schema/common/ddl_statement.h"

extern void ddl_adapt_roles(DdlStatement *statement);
extern void ddl_adapt_policy(DdlStatement *statement);
extern void ddl_adapt_default_privileges(DdlStatement *statement);
extern void ddl_adapt_schema(DdlStatement *statement);
extern void ddl_adapt_database_name(DdlStatement *statement);
extern void ddl_adapt_alter_table(DdlStatement *statement);
extern void ddl_adapt_drop(DdlStatement *statement);
extern void ddl_adapt_index(DdlStatement *statement);
extern void ddl_adapt_refresh(DdlStatement *statement);

/* The places (char **) where a statement names databases whose properties it changes. */
extern List *ddl_database_names(Node *node);

/* On the origin: notes that GRANTED BY chooses the grantor of a privilege, as it does from PostgreSQL 19 on. */
extern void ddl_note_grantor(DdlStatement *statement);

/* On the origin: tells ddl_adapt_database_name() which of them are tagged. */
extern void ddl_note_database_names(DdlStatement *statement);

#endif							/* QUORUM_DDL_ADAPT_H */
