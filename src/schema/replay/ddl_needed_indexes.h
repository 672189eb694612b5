/*
 * ddl_needed_indexes.h
 *	  Finishes the background index builds that a statement depends on.
 *
 * Process: apply worker.
 */
#ifndef QUORUM_DDL_NEEDED_INDEXES_H
#define QUORUM_DDL_NEEDED_INDEXES_H

#include "postgres.h"

#include "nodes/nodes.h"

#include "schema/common/ddl_record.h"

/*
 * Call this before the statement, so that the indexes which it names, references or attaches are
 * valid, as on the origin.  CLUSTER ON an index that stays invalid becomes SET WITHOUT CLUSTER.
 * Also drops those that it must not find (schema/indexes/obsolete_indexes.h).
 */
extern void ddl_finish_needed_indexes(const DdlRecord *record, Node *statement);

#endif							/* QUORUM_DDL_NEEDED_INDEXES_H */
