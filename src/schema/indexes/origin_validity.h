/*
 * origin_validity.h
 *	  Makes the result of a statement depend on the validity of the origin's indexes, not of a replica's.
 *
 * An index can be valid on some nodes only (base/catalog/invalid_indexes.h).  But PostgreSQL uses
 * validity to decide whether ATTACH PARTITION adopts an index or creates one, whether a partitioned
 * index is valid, and whether a foreign key can use that.  So the record says which of the indexes
 * concerned are valid on the origin.
 *
 * A partitioned index has no contents, so a replica takes over its validity for good.  Any other index
 * gets its own back when the statement ends, and no other transaction sees the change.
 */
#ifndef QUORUM_ORIGIN_VALIDITY_H
#define QUORUM_ORIGIN_VALIDITY_H

#include "postgres.h"

#include "schema/common/ddl_statement.h"

/*
 * On the origin, after the statement, which has created these indexes (OIDs).  Raises 40001 if the
 * result may depend on an index that this node has not built yet.
 */
extern void origin_validity_note(DdlStatement *statement, const List *new_indexes);

/* On a replica: before the statement, and after it once its indexes have the origin's names. */
extern void origin_validity_assume(DdlStatement *statement);
extern void origin_validity_finish(DdlStatement *statement);

#endif							/* QUORUM_ORIGIN_VALIDITY_H */
