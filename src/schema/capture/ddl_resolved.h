/*
 * ddl_resolved.h
 *	  Writes into a statement's text what the origin computed or looked up for it.
 *
 * The result is plain SQL, so it needs no particular log format.
 */
#ifndef QUORUM_DDL_RESOLVED_H
#define QUORUM_DDL_RESOLVED_H

#include "postgres.h"

#include "nodes/nodes.h"
#include "nodes/pg_list.h"

/*
 * After the statement has run.  `statement` is as it was parsed, `location` is where `text` begins in
 * the string that was parsed, and `made` lists the objects (ObjectAddress *) that it created.
 */
extern char *ddl_resolved_text(Node *statement, char *text, int location, const List *made);

#endif							/* QUORUM_DDL_RESOLVED_H */
