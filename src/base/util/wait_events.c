/*
 * wait_events.c
 *	  See wait_events.h.  Process: any.
 */
#include "postgres.h"

#include "base/util/compat.h"
#include "base/util/wait_events.h"

static const char *const names[WAIT_COUNT] = {
	[WAIT_QUORUM] = "QuorumCommit",
	[WAIT_TURN] = "QuorumTurn",
	[WAIT_PROPOSAL_SLOT] = "QuorumQueue",
	[WAIT_FLOW_CONTROL] = "QuorumFlowControl",
	[WAIT_CONFIRMATION] = "QuorumConfirm",
	[WAIT_READ] = "QuorumRead",
	[WAIT_ROW] = "QuorumRow",
	[WAIT_LOCK_SERVICE] = "QuorumService",
	[WAIT_WRITER] = "QuorumWriter",
	[WAIT_MEMBERSHIP] = "QuorumMembership",
	[WAIT_TABLE_CHECK] = "QuorumTableCheck",
	[WAIT_OTHER_NODE] = "QuorumOtherNode",
	[WAIT_TABLE_COPY] = "QuorumTableCopy",
	[WAIT_SLOTS] = "QuorumSlots",
	[WAIT_PEER_STREAM] = "QuorumPeerStream",
	[WAIT_CONSENSUS_MAIN] = "QuorumConsensusMain",
	[WAIT_APPLY_MAIN] = "QuorumApplyMain",
	[WAIT_LOCK_WATCHER_MAIN] = "QuorumLockWatcherMain",
	[WAIT_COMPACTOR_MAIN] = "QuorumCompactorMain",
	[WAIT_CHECK_MAIN] = "QuorumCheckMain",
	[WAIT_KEEPER_MAIN] = "QuorumKeeperMain",
	[WAIT_SLOTS_MAIN] = "QuorumSlotsMain",
	[WAIT_JOURNAL_WRITE] = "QuorumJournalWrite",
	[WAIT_JOURNAL_SYNC] = "QuorumJournalSync",
	[WAIT_LOG_IO] = "QuorumLogIO"
};

uint32
quorum_wait(QuorumWait wait)
{
	static uint32 events[WAIT_COUNT];

	if (events[wait] == 0)
		events[wait] = named_wait_event(names[wait]);
	return events[wait];
}
