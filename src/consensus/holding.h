/*
 * holding.h
 *	  Log holds in the consensus worker: what they keep on this node, and how the leader manages them.
 */
#ifndef QUORUM_HOLDING_H
#define QUORUM_HOLDING_H

#include "postgres.h"

#include "base/node/member_change.h"
#include "consensus/core/paxos.h"

/* PG_UINT64_MAX where no hold applies. */
typedef struct HoldLimits
{
	uint64		first_kept;		/* no entry from here on may be removed */
	uint64		newest_snapshot;	/* the log snapshot may not advance beyond this index */
} HoldLimits;

extern HoldLimits holding_limits(void);
extern void holding_publish(void);

/* ---- on the leader, for a configuration that is about to be proposed ---- */

/* MEMBER_HOLD_LOG or MEMBER_RELEASE_LOG.  False: there is no room. */
extern bool holding_change(MemberConfig *config, const MemberChange *change);

/* Holds the log for a member that has to catch up from far behind. */
extern void holding_add_member(MemberConfig *config, const MemberConfigItem *member);

/* Drops the holds of members that have caught up or left. */
extern void holding_drop_finished(MemberConfig *config, const PaxosStatus *status);

/* Several times a second: proposes a configuration if a hold has to begin or to end. */
extern void holding_run(const PaxosStatus *status);

#endif							/* QUORUM_HOLDING_H */
