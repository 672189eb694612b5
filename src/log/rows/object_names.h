/*
 * object_names.h
 *	  Values that name a database object, such as regclass.  They are stored as OIDs, which differ
 *	  between nodes, and they outlive the object.
 *
 * So a new value must name an object that all nodes have.  If the object is later dropped on some
 * or all nodes, the value there becomes a meaningless number.  Such values are therefore ignored
 * when copies of a table are compared (writeset_row.h), and when a row is looked up
 * (tables/rows/whole_row.h).
 *
 * Process: any with a database connection.
 */
#ifndef QUORUM_OBJECT_NAMES_H
#define QUORUM_OBJECT_NAMES_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "utils/relcache.h"

/* Are the type's values object names, or do they contain any? */
extern bool type_names_objects(Oid type);

extern bool row_names_objects(TupleDesc descriptor);	/* in any column */

/*
 * Raises an error if a value in the row names an object that other nodes may lack.  Values
 * unchanged from old_row pass; old_row is NULL for a new row.
 */
extern void object_names_check(Relation relation, TupleTableSlot *row, TupleTableSlot *old_row);

/* Does a stored value name an object that other nodes may lack? */
extern bool value_names_only_here(Oid type, Datum value);

/* Does the value name anything that a replicated statement can rename or drop? */
extern bool value_has_changeable_name(Oid type, Datum value);

/* Does it name a role? */
extern bool value_names_role(Oid type, Datum value);

/* The type whose values name the objects of a catalog, or InvalidOid. */
extern Oid	type_that_names(Oid class_id);

/* Does another function, or another operator, in that schema have the same name? */
extern bool name_is_shared(Oid class_id, Oid object_id, const char *name, Oid schema);

/* Can values of this type be read at all?  Some types are only produced by the server itself. */
extern bool type_has_input(Oid type);

#endif							/* QUORUM_OBJECT_NAMES_H */
