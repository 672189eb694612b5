/*
 * office.h
 *	  Who may write where the cluster has one writer (quorum.set_writes('leader')), by the log and without a clock.
 *
 * A leader that has applied all it adopted opens its *office* by an entry that changes nothing and lists OFFICE_KEY as written.  It holds the office as long as that
 * is the last opening.  Each write set lists the key as read, with what its node had applied when it went into the gate, and its transaction must have begun
 * under the office that stands then.  So certification rejects what an earlier leader's sessions still send, and of two transactions that both took effect
 * either one saw the other, or both ran in one server, where its locks kept them apart:
 *	 - What takes effect under an office stands between its opening and the next one.
 *	 - A transaction of the next office began after its node had applied that opening, so it has seen all of the earlier ones.
 *
 * A transaction that is given up after it was proposed has lost its locks while its entry is under way.  So the office ends with it (office_void), before the locks
 * are gone, and the leader opens another one: what began meanwhile can't commit, what begins later has seen the entry, or the log rejects that.
 *
 * Where any node may write the key is listed too: then the first opening after quorum.set_writes('leader') rejects what the others have under way.
 *
 * Processes: the consensus worker opens and ends offices (consensus/office.c), client backends ask (transaction/sessions/writer.c).  Locks: none, but that of the condition
 * variable.  Each number has one writer, but held_index: who gives up a transaction takes it back to 0.
 */
#ifndef QUORUM_OFFICE_H
#define QUORUM_OFFICE_H

#include "postgres.h"

#include "port/atomics.h"
#include "storage/condition_variable.h"

#include "base/util/compat.h"
#include "base/util/shared_area.h"
#include "log/entries/certifier.h"

#define OFFICE_KEY CERTIFIER_OFFICE_KEY	/* among certified keys: of no table */
#define OFFICE_NONE UINT64CONST(0)
#define OFFICE_WRITES_UNKNOWN PG_UINT32_MAX	/* the consensus worker has not read the log since the server's start, or there is none */

/* Of a client's session in the cluster's database.  The places are by backend number. */
typedef struct OfficeSession
{
	pg_atomic_uint32 pid;		/* 0: free.  Its backend writes */
	pg_atomic_uint32 may_write;	/* 1: it was told so, and is to be ended when that is over.  Its backend writes, the consensus worker clears it when it has ended it */
	pg_atomic_uint32 in_gate;	/* 1: it waits for the log's verdict, and is left alone until it has heard it.  Its backend writes */
	pg_atomic_uint32 outdated_pid;	/* the session with this pid ends once it is out of the gate, whoever is the writer by then.  Consensus worker writes */
} OfficeSession;

typedef struct Office
{
	pg_atomic_uint32 writes;	/* WritesMode by the configuration in force, or OFFICE_WRITES_UNKNOWN; consensus worker writes */
	pg_atomic_uint64 opened_index;	/* the last opening that was delivered here; consensus worker writes */
	pg_atomic_uint64 held_index;	/* this node is the writer by that opening; OFFICE_NONE: it is not */
	pg_atomic_uint64 valid_until_ms;	/* monotonic clock: until then no other node can have a writer.  Consensus worker writes */
	pg_atomic_uint32 is_settled;	/* 1: it is known who writes, and this node hears of it; consensus worker writes */
	pg_atomic_uint32 awaits_first_quorum;	/* 1: the node has just started; consensus worker writes */
	ConditionVariable changed;	/* any of these */

	/* For transaction/capture/serializable.c.  The consensus worker writes the first three. */
	pg_atomic_uint64 ordered_since; /* log order is in force from this request on, or 0 */
	pg_atomic_uint64 ssi_since; /* SSI alone is allowed from this entry on, or 0 */
	pg_atomic_uint64 order_requested_ms;	/* when the last request was delivered */
	pg_atomic_uint64 abandoned_ssi_count;	/* abandoned commits that relied on SSI alone */

	OfficeSession sessions[FLEXIBLE_ARRAY_MEMBER];
} Office;

extern Office *OfficeShmem;

extern const SharedArea office_area;

/* By the consensus worker: the session that makes this node leave, or go on alone, lives on. */
extern void office_unmark_sessions(void);

/* By the consensus worker of an instance that belongs to no cluster, perhaps not any more. */
extern void office_forget(void);

/* The cluster has one writer, and this node is not it. */
extern bool office_is_elsewhere(void);

/* The clock of valid_until_ms. */
extern uint64 office_now_ms(void);

/* Ends it with 57P01.  By the consensus worker, or the session itself. */
extern void office_end_session(OfficeSession *session, int pid);

/* By whoever gives up a transaction of that office that may have left this instance, while he still has its locks. */
extern void office_void(uint64 office);

#endif							/* QUORUM_OFFICE_H */
