/*
 * type_labels.h
 *	  Replicates the labels of enums that replicated tables use.  ALTER TYPE ... ADD VALUE and
 *	  RENAME VALUE go into the log, and take effect on all nodes at the same index.
 *
 *
 * Process: client backends write and the apply worker reads, inside a transaction.
 */
#ifndef QUORUM_TYPE_LABELS_H
#define QUORUM_TYPE_LABELS_H

#include "postgres.h"

#include "lib/stringinfo.h"
#include "nodes/parsenodes.h"
#include "storage/lockdefs.h"

#include "log/entries/writeset.h"

/*
 * Find a replicated table or materialized view with a column that is or contains the type.  They
 * return InvalidOid if there is none.  A suspended table counts unless this session may upgrade it.
 */
extern Oid	table_that_uses_type(Oid type);
extern Oid	table_that_uses_types_of(Oid schema);
extern List *tables_that_use_type(Oid type);	/* the OIDs of all of them */

/*
 * Until a new column is committed, a rename of its labels cannot find the table to lock it.  So the
 * two lock the labels of all enums within the type: in SHARE mode for a column, EXCLUSIVE for a rename.
 */
extern void type_labels_lock(Oid type, LOCKMODE mode);

/* Before a label is renamed: open transactions here that have written it must not commit afterwards. */
extern void type_label_lock_users(Oid type);

/* The flags in the first byte of the operation's body. */
#define LABEL_IS_AFTER 1
#define LABEL_IS_RENAMED 2

/* Appends a WRITESET_TYPE_LABEL operation for a statement that has run on this node. */
extern void type_label_put(StringInfo buffer, Oid type, const AlterEnumStmt *statement);

typedef struct LabelChange
{
	Oid			type;			/* InvalidOid if this node has no such enum */
	bool		is_rename;
	bool		is_after;
	char	   *label;
	char	   *other;			/* the old label, or the neighbor of a new one */
} LabelChange;

/* Reads the body of such an operation. */
extern LabelChange type_label_read(WriteSetReader *reader);

/* Does nothing unless the type has the old label and lacks the new one. */
extern void type_label_rename(Oid type, const char *old_label, const char *label);

/* What a resync calls a new label while an older one still has its name. */
extern char *type_label_provisional(const char *label);

/* Does nothing if the type already has the label, or does not exist here. */
extern void type_label_apply(WriteSetReader *reader);

#endif							/* QUORUM_TYPE_LABELS_H */
