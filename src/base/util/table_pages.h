/*
 * table_pages.h
 *	  For those who go to a row by a place that they remember: the table may have become shorter since.
 */
#ifndef QUORUM_TABLE_PAGES_H
#define QUORUM_TABLE_PAGES_H

#include "postgres.h"

#include "storage/bufmgr.h"
#include "storage/smgr.h"
#include "utils/rel.h"

/* Mostly without a system call.  The length that this process saw last is never too high: who shortens a table holds its lock until all are told. */
static inline bool
table_has_page(Relation relation, BlockNumber page)
{
	BlockNumber seen = RelationGetSmgr(relation)->smgr_cached_nblocks[MAIN_FORKNUM];

	return (seen != InvalidBlockNumber && page < seen) || page < RelationGetNumberOfBlocks(relation);
}

#endif							/* QUORUM_TABLE_PAGES_H */
