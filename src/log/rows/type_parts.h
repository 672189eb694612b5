/*
 * type_parts.h
 *	  What a type is made of: the types within domains, arrays, composite types and ranges.  Process: any with a database connection.
 */
#ifndef QUORUM_TYPE_PARTS_H
#define QUORUM_TYPE_PARTS_H

#include "postgres.h"

#include "nodes/pg_list.h"

typedef bool (*TypeTest) (Oid type, void *context);

/* Is the type itself one for which the test says so, or one within it?  The test is not asked about the rest once it has. */
extern bool type_contains(Oid type, TypeTest test, void *context);

/* Adds to a list of OIDs the relations that define the composite types within a type, or the type itself. */
extern List *composites_within(List *relids, Oid type);

#endif							/* QUORUM_TYPE_PARTS_H */
