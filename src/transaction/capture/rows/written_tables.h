/*
 * written_tables.h
 *	  Which tables the current transaction has written, by the server's own counts.  Process: client backend.
 */
#ifndef QUORUM_WRITTEN_TABLES_H
#define QUORUM_WRITTEN_TABLES_H

#include "postgres.h"

#include "access/xact.h"
#include "utils/pgstat_internal.h"

#include "base/catalog/instance.h"
#include "base/util/compat.h"

/*
 * Visits the counts of each table, once for each open subtransaction that has written it.  The list
 * has only the tables of this transaction, however many the session has used.  Do not use break.
 */
#define FOREACH_WRITTEN(written) \
	for (PgStat_SubXactStatus *level_ = pgstat_get_xact_stack_level(GetCurrentTransactionNestLevel()); \
		 level_ != NULL; level_ = level_->prev) \
		for (const PgStat_TableXactStatus *written = level_->first; written != NULL; \
			 written = written->next)

static inline Oid
written_relid(const PgStat_TableXactStatus *written)
{
	return COUNTED_TABLE(written->parent);
}

static inline bool
has_written(const PgStat_TableXactStatus *written)
{
	return written->tuples_inserted > 0 || written->tuples_updated > 0 ||
		written->tuples_deleted > 0 || written->truncdropped;
}

typedef struct RowCounts
{
	int64		inserted;
	int64		updated;
	int64		deleted;
} RowCounts;

extern RowCounts row_counts_plus(RowCounts left, RowCounts right);
extern RowCounts row_counts_minus(RowCounts left, RowCounts right);
extern int64 row_counts_total(RowCounts counts);
extern bool row_counts_are_zero(RowCounts counts);

/* Rows of active replicated tables that the transaction has changed so far, rolled-back savepoints not counted. */
extern RowCounts written_row_counts(void);

/* The same for one table or catalog, replicated or not, in any database. */
extern RowCounts written_rows_of(Oid relid);

/* False if track_counts is off, or was off at a time when the transaction could have written. */
extern bool written_counts_are_reliable(void);

/*
 * Raises 55000 if the transaction has changed a table that is being copied, or has truncated a
 * replicated table past its trigger.  Unless rows_are_captured, it also raises for any change of a
 * replicated table.
 */
extern void check_no_uncaptured_writes(bool rows_are_captured);

extern void written_tables_subxact(SubXactEvent event, SubTransactionId id, SubTransactionId parent_id);

/* Call in _PG_init. */
extern void written_tables_init(void);

#endif							/* QUORUM_WRITTEN_TABLES_H */
