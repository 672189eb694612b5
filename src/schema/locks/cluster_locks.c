/*
 * cluster_locks.c
 *	  Locks tables on all nodes for a statement that changes them; see the header.
 *
 * On each other node, a session takes the locks for us (held_tables.c). Its connection is kept for
 * the whole transaction (transaction/remote/held_peers.h).
 *
 * Nodes are locked in the order of their IDs, so of two schema changes one normally waits for the
 * other before it has got past its own node. But a schema change may lack the lock of a node that
 * was down, or where its session was lost, and may need that node later. Another one that has begun
 * there meanwhile would deadlock with it. Hence the rule: a transaction that holds its own node's
 * schema change lock waits only briefly for that of a later node. Then it releases all its cluster
 * locks and starts again, or, if that cannot end the cycle, goes on without that node.
 *
 * Locks: ROW EXCLUSIVE on this node's schema change lock (replicated_schemas_lock_ddl()).
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_type.h"
#include "fmgr.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"

#include "base/catalog/replicated_schemas.h"
#include "base/node/log_format.h"
#include "base/node/shmem.h"
#include "base/util/compat.h"
#include "ipc/proposals/turn.h"
#include "ipc/status/known_nodes.h"
#include "schema/locks/cluster_locks.h"
#include "schema/locks/ddl_locks.h"
#include "schema/locks/held_tables.h"
#include "schema/locks/remote_waits.h"
#include "transaction/capture/capture.h"
#include "transaction/remote/held_peers.h"
#include "transaction/sessions/may_write.h"
#include "transaction/sessions/writer.h"

#define ATTEMPTS 2
#define LATER_NODE_WAIT_MS 2000
#define NO_TABLES "{}"

static LocalTransactionId held_in = InvalidLocalTransactionId;

bool
cluster_locks_are_held(void)
{
	return held_in == LOCAL_XID(MyProc);
}

/*
 * Returns an array literal with the schema, name and lock mode of each table. A negative mode asks
 * only to wait for the holders of conflicting locks.
 */
static char *
describe_tables(const List *tables, bool only_waits, bool with_dependents)
{
	Datum	   *texts = palloc((Size) list_length(tables) * 3 * sizeof(Datum) + 1);
	int			count = 0;
	ListCell   *cell;

	foreach(cell, tables)
	{
		const TableLock *table = lfirst(cell);
		char	   *name = get_rel_name(table->relid);
		char	   *schema = get_namespace_name(get_rel_namespace(table->relid));

		Assert(table->mode >= ShareLock && table->mode <= AccessExclusiveLock);

		/* The table is not locked here, so it may have been dropped. */
		if (name == NULL || schema == NULL)
			continue;
		texts[count++] = CStringGetTextDatum(schema);
		texts[count++] = CStringGetTextDatum(name);
		texts[count++] = CStringGetTextDatum(psprintf("%d%s", only_waits ? -table->mode : table->mode,
													  with_dependents ? HOLD_WITH_DEPENDENTS : ""));
	}
	return OidOutputFunctionCall(F_ARRAY_OUT,
								 PointerGetDatum(construct_array(texts, count, TEXTOID, -1, false,
																 TYPALIGN_INT)));
}

/*
 * Calls quorum.hold_tables() on a member. Returns NULL if the node or the connection was lost, or
 * if its database lacks the function: the extension is too old, or the node is still creating or
 * copying the database. Sets *why_not if connecting failed.
 */
static PeerResult *
call_hold_tables(const MemberState *member, const char *tables, int timeout_ms, char **why_not)
{
	/* The member needs to catch up with this node only to look up the names of tables. */
	uint64		applied = strcmp(tables, NO_TABLES) != 0 ? turn_applied_index() : 0;
	const char *parameters[4] = {
		psprintf("%u", QuorumShmem->identity.node_id), psprintf(UINT64_FORMAT, applied),
		tables, psprintf("%d", timeout_ms)
	};
	MemoryContext context = CurrentMemoryContext;
	PeerResult *answer = NULL;

	remote_waits_announce();
	PG_TRY();
	{
		PeerConnection *peer = held_peer(member, why_not);

		if (peer != NULL)
			answer = peer_query_patiently(peer, "SELECT quorum.hold_tables($1, $2, $3, $4)",
										  lengthof(parameters), parameters);
	}
	PG_CATCH();
	{
		/* A missing node does no harm, but a lock timeout or a cancel must fail the statement. */
		if (geterrcode() != ERRCODE_CONNECTION_FAILURE && geterrcode() != ERRCODE_ADMIN_SHUTDOWN &&
			geterrcode() != ERRCODE_UNDEFINED_FUNCTION && geterrcode() != ERRCODE_UNDEFINED_SCHEMA)
			PG_RE_THROW();
		MemoryContextSwitchTo(context);
		FlushErrorState();
	}
	PG_END_TRY();
	return answer;
}

/*
 * Returns the member's chosen index at the time when it had locked the tables, or 0 if it has not
 * locked them.
 */
static uint64
lock_on_other(const MemberState *member, const char *tables, int timeout_ms)
{
	char	   *why_not = NULL;
	PeerResult *answer = NULL;

	/* A reused connection may turn out to be broken. The second attempt opens a new one. */
	for (int attempt = 0; attempt < ATTEMPTS && answer == NULL && why_not == NULL &&
		 !known_node_is_lost(member->node_id); attempt++)
		answer = call_hold_tables(member, tables, timeout_ms, &why_not);
	if (why_not != NULL)
		ereport(NOTICE,
				(errmsg("node \"%s\" cannot be reached: its writers do not wait for this schema change",
						member->node_name),
				 errdetail_internal("%s", why_not)));
	else if (answer != NULL && answer->rows[0][0] == NULL)
		ereport(NOTICE,
				(errmsg("node \"%s\" is not applying the log: its writers do not wait for this schema change",
						member->node_name),
				 errdetail("Its apply worker is not running.")));
	return answer != NULL && answer->rows[0][0] != NULL ? strtoull(answer->rows[0][0], NULL, 10) : 0;
}

/*
 * Like lock_on_other(), but returns false if the member's schema change lock is not granted soon.
 * *waited_ms adds up these waits, so that lock_timeout limits their sum.
 */
static bool
try_lock_on_later(const MemberState *member, const char *tables, int64 *waited_ms, uint64 *locked_at)
{
	MemoryContext context = CurrentMemoryContext;
	volatile bool is_last = LockTimeout > 0 && LockTimeout - *waited_ms <= LATER_NODE_WAIT_MS;
	volatile int timeout_ms = is_last ? (int) Max(LockTimeout - *waited_ms, 1) : LATER_NODE_WAIT_MS;
	volatile bool is_busy = false;

	PG_TRY();
	{
		*locked_at = lock_on_other(member, NO_TABLES, timeout_ms);
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		if (is_last || geterrcode() != ERRCODE_LOCK_NOT_AVAILABLE)
			PG_RE_THROW();
		FlushErrorState();
		is_busy = true;
	}
	PG_END_TRY();
	if (is_busy)
		*waited_ms += timeout_ms;
	else if (*locked_at != 0 && strcmp(tables, NO_TABLES) != 0)
		*locked_at = lock_on_other(member, tables, LockTimeout);
	return !is_busy;
}

static int
compare_members(const void *left, const void *right)
{
	uint32		left_id = ((const MemberState *) left)->node_id;
	uint32		right_id = ((const MemberState *) right)->node_id;

	return left_id < right_id ? -1 : left_id > right_id;
}

/*
 * Locks the nodes in the order of their IDs, this one included, and sets *index to the highest of
 * their chosen indexes. At a later node that is busy with another schema change, it returns false
 * if may_start_again, and otherwise passes over that node.
 */
static bool
lock_in_order(const char *tables, bool may_start_again, int64 *waited_ms, uint64 *index)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	bool		must_start_again = false;

	shmem_get_status(status);
	qsort(status->members, status->member_count, sizeof(MemberState), compare_members);
	for (int i = 0; i < status->member_count && !must_start_again; i++)
	{
		const MemberState *member = &status->members[i];
		uint64		locked_at = 0;

		if (member->node_id == shmem_node_id())
			replicated_schemas_lock_ddl(RowExclusiveLock);
		else if (member->is_witness)
			continue;
		else if (member->node_id < shmem_node_id())
			locked_at = lock_on_other(member, tables, LockTimeout);
		else if (!try_lock_on_later(member, tables, waited_ms, &locked_at))
		{
			must_start_again = may_start_again;
			if (!may_start_again)
				ereport(NOTICE,
						(errmsg("node \"%s\" is running another schema change: its writers do not wait for this one",
								member->node_name),
						 errdetail("Waiting for that node could deadlock.")));
		}
		*index = Max(*index, locked_at);
	}
	pfree(status);
	return !must_start_again;
}

static void
lock_everywhere(const char *tables)
{
	uint64		index = 0;
	int64		waited_ms = 0;

	/*
	 * Starting again is no way out for a transaction that has changed the schema already, or that
	 * blocks another schema change of this node: the later node's may be waiting for that one. It
	 * goes on, and certification decides between them.
	 */
	bool		may_start_again = !cluster_locks_are_held();

	while (!lock_in_order(tables, may_start_again, &waited_ms, &index))
	{
		held_peers_release();
		replicated_schemas_unlock_ddl(RowExclusiveLock);
		may_start_again = !remote_waits_are_blocked_by_me();
	}

	/* The statement must see all rows that other nodes committed before the locks were granted. */
	if (!read_wait_until_applied(index, INT_MAX))
		gate_report_no_writes();
}

void
cluster_locks_take(const List *tables)
{
	/* In single-primary mode no other node has writers, so the local lock is enough. */
	if (!writer_is_multi_primary())
	{
		replicated_schemas_lock_ddl(RowExclusiveLock);
		return;
	}
	gate_check_may_write();

	/* A later statement of the transaction contacts the other nodes only if it has tables to lock. */
	if (!cluster_locks_are_held() || tables != NIL)
		lock_everywhere(describe_tables(tables, false, false));
	capture_note_schema_change();
	held_in = LOCAL_XID(MyProc);
}

void
cluster_locks_await_holders(const List *tables, bool with_dependents)
{
	NodeStatus *status;

	if (tables == NIL || log_format_in_force() < LOG_FORMAT_DDL_STEPS)
		return;
	status = palloc(sizeof(NodeStatus));
	shmem_get_status(status);
	for (int i = 0; i < status->member_count; i++)
	{
		const MemberState *member = &status->members[i];
		char	   *why_not = NULL;

		/* On a node that does not answer, apply aborts them after the grace period. */
		if (member->node_id != QuorumShmem->identity.node_id && !member->is_witness &&
			!known_node_is_lost(member->node_id))
			(void) call_hold_tables(member, describe_tables(tables, true, with_dependents), LockTimeout, &why_not);
	}
	pfree(status);
}
