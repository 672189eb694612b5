/*
 * verdict_search.h
 *	  Finds the verdict on a prepared transaction: in this node's log, or by asking members.
 *
 * Process: the apply worker, and client backends in the home database.
 */
#ifndef QUORUM_VERDICT_SEARCH_H
#define QUORUM_VERDICT_SEARCH_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "base/util/wait.h"
#include "ipc/proposals/prepared_commits.h"
#include "transaction/remote/peer_query.h"

typedef struct VerdictSearch
{
	PreparedId	id;
	uint64		after_index;	/* the transaction has not taken effect up to here */
	uint64		read_index;		/* later than after_index only if a part of the log was missing */
	Deadline	next_proposal;
	bool		is_forgotten;	/* neither this node's log nor the certifier can tell */
} VerdictSearch;

extern VerdictSearch verdict_search_begin(PreparedId id, uint64 after_index);

/*
 * Reads what the log has gained, and proposes a cancellation entry now and then.  Never waits.  With
 * COMMIT_ACCEPTED, *index is that of the transaction's entry.
 */
extern CommitVerdict verdict_search_continue(VerdictSearch *search, uint64 *index);

/*
 * These ask for the verdicts on all undecided orphans, and note the answers in the shared list.  They
 * need a transaction.  The first raises the peer's errors.  The second tries each of the other members
 * of that status, and only logs why one gave no answer.
 */
extern void verdicts_ask_peer(PeerConnection *peer);
extern void verdicts_ask_members(const NodeStatus *status);

#endif							/* QUORUM_VERDICT_SEARCH_H */
