/*
 * ddl_checked.h
 *	  Constraints that the origin of a statement has checked: the rows are not looked at again here.  Process: apply worker.
 *
 * That would run functions of users: what they write is in the log already, and one that fails on this node alone would stop it.
 */
#ifndef QUORUM_DDL_CHECKED_H
#define QUORUM_DDL_CHECKED_H

#include "postgres.h"

#include "nodes/nodes.h"
#include "nodes/pg_list.h"

/* Before the statement runs, which is changed so that it checks nothing; false: nothing else is left of it.  `checked` is for ddl_checked_end(). */
extern bool ddl_checked_begin(Node *statement, List **checked);

/* After it: these constraints are valid, as at the origin.  touched: ObjectAddress * of what it has made and altered. */
extern void ddl_checked_end(const List *checked, const List *touched);

#endif							/* QUORUM_DDL_CHECKED_H */
