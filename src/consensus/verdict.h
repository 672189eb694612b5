/*
 * verdict.h
 *	  The verdict over an entry of the log, from the log alone: computed at delivery, and once more by whoever makes a log state.
 */
#ifndef QUORUM_VERDICT_H
#define QUORUM_VERDICT_H

#include "postgres.h"

#include "consensus/core/paxos.h"
#include "log/entries/certifier.h"
#include "log/entries/chosen_log.h"

/*
 * Entries come in log order.  log_format: in force at this entry (base/node/log_format.h); what the release before judges otherwise is judged as there until
 * that is higher.  `duplicate`: the same id took effect before (core/origins.h).  *verdict says why an entry is rejected, and is zero for all that
 * certification has not looked at.
 */
extern LogVerdict entry_verdict(Certifier *certifier, int log_format, uint64 index, PaxosProposalId id, PaxosValueKind kind,
								bool duplicate, const uint8 *bytes, uint32 length, CertifierVerdict *verdict);

#endif							/* QUORUM_VERDICT_H */
