/*
 * bucket_rules.h
 *	  Which tables parallel apply may hand to its workers.  Process: apply worker.
 */
#ifndef QUORUM_BUCKET_RULES_H
#define QUORUM_BUCKET_RULES_H

#include "postgres.h"

#include "utils/relcache.h"

/* In rising order of freedom. */
typedef enum BucketRule
{
	BUCKETS_NONE,				/* only the apply worker writes the table */
	BUCKETS_ONE,				/* one worker applies all of its changes */
	BUCKETS_BY_KEY				/* one worker applies all changes of a primary key */
} BucketRule;

/*
 * The caller holds ROW EXCLUSIVE on the table.  The answer holds until its transaction ends, and
 * the table's indexes and TOAST table stay locked as long.  *unique_indexes: how many the table has
 * beside its primary key.  *uses_page_locks: insertions into one of its indexes may rely on those.
 */
extern BucketRule bucket_rule_of(Relation table, int *unique_indexes, bool *uses_page_locks);

#endif							/* QUORUM_BUCKET_RULES_H */
