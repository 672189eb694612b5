/*
 * type_parts.h
 *	  Walks the types within domains, arrays, composite types and ranges.
 *
 * Process: any with a database connection.
 */
#ifndef QUORUM_TYPE_PARTS_H
#define QUORUM_TYPE_PARTS_H

#include "postgres.h"

#include "nodes/pg_list.h"

typedef bool (*TypeTest) (Oid type, void *context);

/* Does the test hold for the type, or for any type within it?  Stops at the first match. */
extern bool type_contains(Oid type, TypeTest test, void *context);

/* Adds to a list of OIDs the relations that define the composite types within a type, or the type itself. */
extern List *composites_within(List *relids, Oid type);

#endif							/* QUORUM_TYPE_PARTS_H */
