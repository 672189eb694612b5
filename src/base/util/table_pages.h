/*
 * table_pages.h
 *	  Checks a remembered block number before it is read, since the table may have been truncated.
 */
#ifndef QUORUM_TABLE_PAGES_H
#define QUORUM_TABLE_PAGES_H

#include "postgres.h"

#include "storage/bufmgr.h"
#include "storage/smgr.h"
#include "utils/rel.h"

/*
 * Usually needs no system call.  The cached length is never too high, because a process that
 * truncates a table holds its lock until it has sent the invalidation.
 */
static inline bool
table_has_page(Relation relation, BlockNumber page)
{
	BlockNumber seen = RelationGetSmgr(relation)->smgr_cached_nblocks[MAIN_FORKNUM];

	return (seen != InvalidBlockNumber && page < seen) || page < RelationGetNumberOfBlocks(relation);
}

#endif							/* QUORUM_TABLE_PAGES_H */
