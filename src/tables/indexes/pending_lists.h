/*
 * pending_lists.h
 *	  Keeps the merging of GIN pending lists out of apply.
 *
 * The insertion that fills a pending list merges all of it into the index.  On the writer that delays
 * one session.  In apply it would stop the whole log, on all replicas at about the same entry, and
 * with a slow disk for many seconds.  So apply only appends, and the index builder merges.
 */
#ifndef QUORUM_PENDING_LISTS_H
#define QUORUM_PENDING_LISTS_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "utils/relcache.h"

#include "base/util/shared_area.h"

/* What the second function restores. */
typedef struct PendingListOptions
{
	bool		is_used;
	int			limit_kb;
} PendingListOptions;

/* Around the insertion of one row into a GIN index.  Call the second also after an error. */
extern PendingListOptions pending_list_begin_insert(Relation table, Relation index);
extern void pending_list_end_insert(Relation index, PendingListOptions saved);

/* For the index builder: the OIDs of this database's indexes whose lists were found full. */
extern List *pending_lists_take_requests(void);

/* In a transaction.  Does nothing if the index is gone or locked, or its list is not full. */
extern void pending_list_merge(Oid table, Oid index);

/* After a merge has failed: ignores requests for that index for a while. */
extern void pending_list_note_failure(Oid index);

extern const SharedArea pending_lists_area;

#endif							/* QUORUM_PENDING_LISTS_H */
