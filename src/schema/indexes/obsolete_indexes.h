/*
 * obsolete_indexes.h
 *	  Drops the indexes that only this node still has, before a statement would reuse them.
 */
#ifndef QUORUM_OBSOLETE_INDEXES_H
#define QUORUM_OBSOLETE_INDEXES_H

#include "postgres.h"

#include "nodes/nodes.h"

#include "schema/common/ddl_statement.h"

/* For any statement.  Its names are looked up with the current search path. */
extern void obsolete_indexes_drop(Node *statement);

/* The same as an action of the origin. */
extern void obsolete_indexes_before(DdlStatement *statement);

#endif							/* QUORUM_OBSOLETE_INDEXES_H */
