/*
 * ddl_needed_indexes.h
 *	  Statements that need an index which is still being built beside the log.  Process: apply worker.
 */
#ifndef QUORUM_DDL_NEEDED_INDEXES_H
#define QUORUM_DDL_NEEDED_INDEXES_H

#include "postgres.h"

#include "nodes/nodes.h"

#include "schema/common/ddl_record.h"

/* Before the statement runs: it finds the indexes that it names, refers to or attaches as they are at the origin. */
extern void ddl_finish_needed_indexes(const DdlRecord *record, Node *statement);

#endif							/* QUORUM_DDL_NEEDED_INDEXES_H */
