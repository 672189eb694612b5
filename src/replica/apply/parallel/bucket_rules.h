/*
 * lane_rules.h
 *	  Which tables parallel apply may hand to its workers.  Process: apply worker.
 */
#ifndef QUORUM_LANE_RULES_H
#define QUORUM_LANE_RULES_H

#include "postgres.h"

#include "utils/relcache.h"

/* In rising order of freedom. */
typedef enum LaneRule
{
	LANES_NONE,					/* only the apply worker writes the table */
	LANES_ONE,					/* one worker applies all of its changes */
	LANES_BY_KEY				/* one worker applies all changes of a primary key */
} LaneRule;

/*
 * The caller holds ROW EXCLUSIVE on the table.  The answer holds until its transaction ends, and
 * the table's indexes and TOAST table stay locked as long.  *unique_indexes: how many the table has
 * beside its primary key.  *uses_page_locks: insertions into one of its indexes may rely on those.
 */
extern LaneRule lane_rule_of(Relation table, int *unique_indexes, bool *uses_page_locks);

#endif							/* QUORUM_LANE_RULES_H */
