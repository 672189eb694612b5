/*
 * object_names.h
 *	  Values that name an object of the database, as regclass does.  They are stored as its OID, which is another one on each node, and outlive the object.
 *
 * So a new value has to name what all nodes have.  Later the object may go on all nodes or on some: then the value is a number there that means nothing.  Where two copies of a table
 * are compared such values do not count (writeset_row.h), and a row is found although they differ (tables/whole_row.h).
 *
 * Process: any with a database connection.
 */
#ifndef QUORUM_OBJECT_NAMES_H
#define QUORUM_OBJECT_NAMES_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "utils/relcache.h"

/* A type whose values are object identifiers, or contain some. */
extern bool type_names_objects(Oid type);

extern bool row_names_objects(TupleDesc descriptor);	/* in some column */

/* ERROR if a value in the row names something that other nodes need not have.  What is as in old_row passes; that is NULL if the row is a new one. */
extern void object_names_check(Relation relation, TupleTableSlot *row, TupleTableSlot *old_row);

/* The same question about a value that is stored already. */
extern bool value_names_only_here(Oid type, Datum value);

/* Does the value name anything that a replicated statement can rename or drop? */
extern bool value_has_changeable_name(Oid type, Datum value);

/* The type whose values name the objects of a catalog, or InvalidOid. */
extern Oid	type_that_names(Oid class_id);

/* Can a value of the type be read at all?  Some are only made by the server itself. */
extern bool type_has_input(Oid type);

#endif							/* QUORUM_OBJECT_NAMES_H */
