/*
 * not_null_names.h
 *	  The names of a marked table's NOT NULL constraints, which exist from PostgreSQL 18 on.
 *
 * The server numbers such a name if another table of the schema uses it, and each node has its own local tables.
 * So the origin sends its names, in the table's definition or with a statement, and the other nodes take them.
 * They are not compared like other names, because a node with an older server has none.
 *
 * A list of names holds a column (char *), the name of its constraint, the next column, and so on.
 * Locks: the caller holds one on the table that excludes other DDL.
 */
#ifndef QUORUM_NOT_NULL_NAMES_H
#define QUORUM_NOT_NULL_NAMES_H

#include "postgres.h"

#include "nodes/pg_list.h"

extern List *not_null_names_of(Oid relid);

/* Renames the table's constraints.  The list may come from a peer. */
extern void not_null_names_take(Oid relid, const List *names);

#endif							/* QUORUM_NOT_NULL_NAMES_H */
