/*
 * ddl_secrets.h
 *	  Keeps passwords and the options of user mappings out of server logs and views.
 */
#ifndef QUORUM_DDL_SECRETS_H
#define QUORUM_DDL_SECRETS_H

#include "postgres.h"

#include "nodes/pg_list.h"

/*
 * A copy of the text in which each statement with a secret is reduced to its command tag.  All
 * other statements keep their offsets.  `statements` is the text's list of RawStmt.
 */
extern char *ddl_text_without_secrets(const char *text, const List *statements);

/* Calls the action, which runs the statement.  An error that it raises quotes no secret of it. */
extern void ddl_guard_secrets(Node *statement, void (*action) (void *argument), void *argument);

/*
 * From now until the client's next message, the server log gets no statement text, context or duration.
 * log_statement has written its line before any function runs.
 */
extern void secrets_hide_statement(void);

/*
 * For a session that has tried to load the library, which the server has not preloaded.  Its next
 * statement is likely quorum.init() or quorum.join().  The library stays mapped after that error.
 */
extern void secrets_guard_without_preload(void);

#endif							/* QUORUM_DDL_SECRETS_H */
