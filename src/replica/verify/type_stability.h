/*
 * type_stability.h
 *	  Tells whether a table's rows still have the encoding that they had at a snapshot.
 *
 * Copies are compared in the form in which rows are replicated.  That form has the labels of enums and
 * the attributes of composite types as the catalogs have them now, and no lock on the table keeps those
 * from changing.  So equal copies can seem to differ, if the nodes read them at different times.
 *
 * Process: the check worker, a visitor, or a client backend.
 */
#ifndef QUORUM_TYPE_STABILITY_H
#define QUORUM_TYPE_STABILITY_H

#include "postgres.h"

#include "utils/relcache.h"
#include "utils/snapshot.h"

/* Call these after the rows have been read.  The second raises 40001 where the first returns false. */
extern bool column_types_are_stable(Relation relation, Snapshot snapshot);
extern void column_types_require_stable(Relation relation, Snapshot snapshot);

#endif							/* QUORUM_TYPE_STABILITY_H */
