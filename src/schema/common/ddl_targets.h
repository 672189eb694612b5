/*
 * ddl_targets.h
 *	  What a statement is about, where the server does not tell; and whether other nodes have what it rests on.  Process: the client backend that runs the statement.
 */
#ifndef QUORUM_DDL_TARGETS_H
#define QUORUM_DDL_TARGETS_H

#include "postgres.h"

#include "nodes/nodes.h"
#include "nodes/pg_list.h"
#include "nodes/primnodes.h"

/*
 * Before it runs: 0A000 if it would move something into a replicated schema, or out of one.  An extension may be moved: returns the replicated schema that it leaves, since
 * the server tells only where it goes; InvalidOid: none.
 */
extern Oid	ddl_check_move(Node *statement);

/* Before it runs: 0A000 if it names objects of replicated schemas and others, unless ddl_text_of_drop() can tell them apart. */
extern void ddl_check_names(Node *statement);

/* After it, whatever it has touched: 0A000 if a table is in a replicated schema, and its parent or child is not. */
extern void ddl_check_parents(Node *statement);

/* After it, if other nodes are to run it: 0A000 if they could not, or would do something else. */
extern void ddl_check_travels(Node *statement);

/* The extension that it makes, changes or drops; NULL: none. */
extern const char *ddl_extension_in(Node *statement);

/* Names (char *) of roles that it gives something to, and that are no superusers. */
extern List *ddl_ordinary_roles(Node *statement);

/* After it, within its effects: notes the targets of GRANT, COMMENT, REFRESH and others. */
extern void ddl_note_targets(Node *statement);

/* 0A000 if one of these objects (ObjectAddress *) needs another that is in no replicated schema, and neither the server's nor an extension's.  False: it needs a temporary one. */
extern bool ddl_check_dependencies(const List *objects);

#endif							/* QUORUM_DDL_TARGETS_H */
