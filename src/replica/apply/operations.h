/*
 * operations.h
 *	  The table of the operations in a write set: how each is applied, and what it may be applied with.
 *
 * To add an operation, give it a byte in log/entries/writeset.h, a constant in base/node/log_format.h
 * that its writer checks, and a row in operations.c.
 */
#ifndef QUORUM_OPERATIONS_H
#define QUORUM_OPERATIONS_H

#include "postgres.h"

#include "log/entries/writeset.h"

/* An operation whose byte and table ID have been read.  Its body is next in the reader. */
typedef struct Operation
{
	WriteSetReader *reader;
	WriteSetOperation kind;
	uint64		table_id;
	uint64		index;			/* of its entry; 0 while that is not chosen yet */
	uint32		origin;
	bool		is_from_here;	/* this node is the origin */
	bool		has_table;		/* so it has the table that replicate() copies, with its rows */
} Operation;

/*
 * A control operation is not batched with other entries, and may lock tables exclusively.  Change
 * streams leave out the rows that it writes, because the origin's WAL does not have them either.
 */
#define OPERATION_CONTROL 0x01
#define OPERATION_ENDS_BATCH 0x02	/* no later entry shares its local transaction */
#define OPERATION_ROW 0x04			/* changes one row; parallel workers can do that */
#define OPERATION_PASSES_ROWS 0x08	/* uses no user table, so it may overtake queued rows */
#define OPERATION_STREAMED 0x10		/* streaming apply need not wait for the commit order */

typedef struct OperationKind
{
	void		(*apply) (const Operation *operation);

	/* Reads past the body, for quorum.skip_entry().  NULL: it reports more than rows as lost. */
	void		(*skip) (WriteSetReader *reader);
	int			flags;
} OperationKind;

/* Raises an error if the byte, which comes from a peer or a disk, is no operation. */
extern const OperationKind *operation_kind(WriteSetOperation kind);

static inline bool
operation_has(WriteSetOperation kind, int flags)
{
	return (operation_kind(kind)->flags & flags) != 0;
}

extern void operation_apply(const Operation *operation);

#endif							/* QUORUM_OPERATIONS_H */
