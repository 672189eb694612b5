/*
 * serializable.c
 *	  SERIALIZABLE in single-primary mode.  Process: client backend.
 *
 * A SERIALIZABLE transaction that writes can commit in two ways.  With *certified reads* it lists
 * what it has read, and the log rejects it if any of that changed after its snapshot.  Then log
 * order is the serial order, and every snapshot on every node is safe to read.  This is the only
 * way in multi-primary mode, and it is coarse.  With *SSI alone* it lists no reads and relies on
 * PostgreSQL's predicate locks.  Then it may come before an earlier entry in the serial order.
 *
 * The rule: a transaction relies on SSI alone only if every SERIALIZABLE transaction that it could
 * form a cycle with runs in this server.  It holds for these reasons:
 *
 * - Other terms.  Its snapshot includes the first entry of the current term, and it is rejected if
 *   another term begins before it (ipc/proposals/leader_term.h).  So no read-write dependency of such a
 *   transaction crosses a failover or switchover.
 *
 * - Abandoned commits.  SSI takes them for rolled back, though the apply worker may commit them.
 *   Abandoning a commit ends the term before its predicate locks are released, so no writer that
 *   overlapped it enters the pre-commit wait afterwards, and those that are in there were checked
 *   against it.  Read-only transactions are not certified; they look at a counter instead.
 *
 * - The entries of the coordination services are not SERIALIZABLE transactions.  As on one server,
 *   SSI promises nothing about writers at other isolation levels.
 *
 * - Other nodes.  SSI cannot see a reader on a follower, and even a read-only transaction can close
 *   a cycle.  So before it takes its snapshot, such a reader makes sure that the log has a *request
 *   for log order*, an entry that writes LOG_ORDER_KEY.  A change to multi-primary mode counts as
 *   one, too.  Every transaction that relies on SSI alone lists that key as read, so it stands
 *   before the request, where the reader sees it, or is rejected.  From then on reads are certified,
 *   until a new term begins or an entry writes RESUME_SSI_KEY.  Only a snapshot that includes that
 *   entry may rely on SSI alone again.  So if a reader's snapshot lies between the two entries,
 *   no transaction that it does not see comes before one that it sees.
 *
 * Clocks only decide when to repeat the request and when to resume.  Safety does not depend on them.
 *
 * A follower that reads with quorum.read_consistency = 'local' does not talk to the leader.  It
 * gets a consistent snapshot, like REPEATABLE READ on a hot standby, and no more.
 */
#include "postgres.h"

#include "access/parallel.h"
#include "access/xact.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "utils/snapmgr.h"

#include "base/node/config.h"
#include "base/node/member_config.h"
#include "base/node/shmem.h"
#include "base/util/compat.h"
#include "ipc/positions/position.h"
#include "ipc/proposals/leader_term.h"
#include "ipc/proposals/turn.h"
#include "transaction/capture/capture.h"
#include "transaction/capture/keys/certified_keys.h"
#include "transaction/capture/keys/serializable.h"
#include "transaction/sessions/writer.h"

#define REPEAT_REQUEST_MS 1000
#define RESUME_SSI_MS 5000		/* after the last request for log order */

#define ALWAYS_SAFE 0
#define NEVER_SAFE PG_UINT64_MAX

/* What was known right after the current transaction took its snapshot. */
typedef struct SnapshotFacts
{
	LocalTransactionId transaction;
	uint64		safe_from;		/* the snapshot is safe if it includes this log index */
	bool		is_on_leader;	/* SSI sees all writers, unless a commit is abandoned */
	uint64		abandoned_count;
} SnapshotFacts;

static SnapshotFacts facts = {.transaction = InvalidLocalTransactionId};
static LocalTransactionId relies_on_ssi = InvalidLocalTransactionId;

static bool
snapshot_is_noted(void)
{
	return facts.transaction == LOCAL_XID(MyProc);
}

static bool
request_is_older_than(uint64 age_ms)
{
	return leader_term_now_ms() >= pg_atomic_read_u64(&LeaderTermShmem->order_requested_ms) + age_ms;
}

static bool
snapshot_includes(uint64 index)
{
	return position_snapshot_includes(GetTransactionSnapshot(), index);
}

/* ---- readers ---- */

bool
serializable_snapshot_is_pending(void)
{
	return IsolationIsSerializable() && !snapshot_is_noted();
}

bool
serializable_needs_request(void)
{
	return leader_term_is_elsewhere() && pg_atomic_read_u32(&QuorumShmem->may_write) != 0 &&
		(pg_atomic_read_u64(&LeaderTermShmem->ordered_since) == 0 || request_is_older_than(REPEAT_REQUEST_MS));
}

void
serializable_note_snapshot(void)
{
	uint64		term;
	uint64		ordered_since;

	if (snapshot_is_noted() || IsParallelWorker())
		return;
	facts.transaction = LOCAL_XID(MyProc);

	/* The count first: an abandoned commit ends the term before it is counted. */
	facts.abandoned_count = pg_atomic_read_u64(&LeaderTermShmem->abandoned_ssi_count);
	pg_read_barrier();
	term = pg_atomic_read_u64(&LeaderTermShmem->held_index);
	facts.is_on_leader = term != NO_LEADER_TERM && term == pg_atomic_read_u64(&LeaderTermShmem->opened_index);

	/* Still set after the snapshot was taken, so the snapshot ends before SSI resumes. */
	ordered_since = pg_atomic_read_u64(&LeaderTermShmem->ordered_since);

	if (pg_atomic_read_u32(&LeaderTermShmem->writes) != WRITES_LEADER || quorum_read_consistency != READ_LINEARIZABLE)
		facts.safe_from = ALWAYS_SAFE;
	else if (facts.is_on_leader)
		facts.safe_from = term;
	else
		facts.safe_from = ordered_since != 0 ? ordered_since : NEVER_SAFE;
}

void
serializable_check_reads(void)
{
	if (!certified_keys_have_reads() || !snapshot_is_noted())
		return;
	if (facts.is_on_leader && facts.abandoned_count != pg_atomic_read_u64(&LeaderTermShmem->abandoned_ssi_count))
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not serialize access due to a concurrent transaction with an unknown outcome"),
				 errdetail("A serializable transaction stopped waiting for the quorum and may still commit."),
				 errhint("Retry the transaction.")));
	if (facts.safe_from != ALWAYS_SAFE && !snapshot_includes(facts.safe_from))
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not serialize access due to concurrent transactions on the leader"),
				 errdetail("The leader did not know of this transaction when its snapshot was taken."),
				 errhint("Retry the transaction, or run it on the leader.")));
}

/* ---- writers ---- */

bool
serializable_uses_ssi_alone(void)
{
	return writer_is_single_primary() && pg_atomic_read_u64(&LeaderTermShmem->ssi_since) != 0;
}

/*
 * `base` was read before the shared state that is read here, so that state covers all requests up
 * to it.  A later request makes the log reject the transaction.
 */
void
serializable_choose_keys(uint64 base)
{
	uint64		ssi_since;

	if (!certified_keys_have_reads() || !snapshot_is_noted() || !writer_is_single_primary())
		return;
	ssi_since = pg_atomic_read_u64(&LeaderTermShmem->ssi_since);
	if (ssi_since != 0 && snapshot_includes(ssi_since))
	{
		relies_on_ssi = LOCAL_XID(MyProc);
		certified_keys_forget_reads();
	}
	else if (ssi_since == 0 && request_is_older_than(RESUME_SSI_MS))
		certified_keys_add_epoch(CERTIFIER_RESUME_SSI_KEY, CERTIFIER_TABLE_ROW_EXCLUSIVE, base);
	else
		return;
	certified_keys_add_epoch(CERTIFIER_LOG_ORDER_KEY, CERTIFIER_TABLE_READ, base);
}

void
serializable_note_abandoned(void)
{
	if (relies_on_ssi == LOCAL_XID(MyProc))
		pg_atomic_fetch_add_u64(&LeaderTermShmem->abandoned_ssi_count, 1);
}
