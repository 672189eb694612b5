/*
 * type_labels.h
 *	  Labels of enums that replicated tables use: ALTER TYPE ... ADD VALUE and RENAME VALUE stand in the log, and take effect on all nodes at one place of it.
 *
 * Process: client backend (writer), apply worker (reader), inside a transaction.  From log format 3 on; before that each node's labels are its own affair.
 */
#ifndef QUORUM_TYPE_LABELS_H
#define QUORUM_TYPE_LABELS_H

#include "postgres.h"

#include "lib/stringinfo.h"
#include "nodes/parsenodes.h"

#include "log/entries/writeset.h"

/* A replicated table or materialized view with a column of that type, or of one that contains it; InvalidOid: there is none. */
extern Oid	table_that_uses_type(Oid type);
extern Oid	table_that_uses_types_of(Oid schema);
extern List *tables_that_use_type(Oid type);	/* Oid */

/* Appends an operation WRITESET_TYPE_LABEL for a statement that has been run here. */
extern void type_label_put(StringInfo buffer, Oid type, const AlterEnumStmt *statement);

/* Nothing happens if the type has the label already, or does not exist here. */
extern void type_label_apply(WriteSetReader *reader);

#endif							/* QUORUM_TYPE_LABELS_H */
