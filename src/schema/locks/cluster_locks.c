/*
 * cluster_locks.c
 *	  Locks tables on all nodes for a statement that changes them; see the header.
 *
 * On each other node, a session takes the locks for us (held_tables.c). Its connection is kept for
 * the whole transaction (transaction/remote/held_peers.h).
 *
 * Logins come first, because they block no user of the tables. A transaction's first statement then
 * tries all its locks on all nodes in one round trip, and gives them back unless each is granted almost
 * at once. Otherwise it takes the nodes' schema change locks one by one, which block no user either,
 * and then the tables on all nodes at once.
 *
 * Schema change locks are taken in the order of the nodes' IDs, so of two schema changes one normally
 * waits for the other before it has got past its own node. But one may lack the lock of a node that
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
#include "base/node/shmem.h"
#include "base/util/compat.h"
#include "ipc/proposals/turn.h"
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
#define TRIAL_WAIT_MS 50		/* for each lock; users of the table queue behind us meanwhile */
#define TRIAL_CATCH_UP_MS 1000
#define NO_TABLES "{}"
#define HOLD_TABLES_SQL "SELECT quorum.hold_tables($1, $2, $3, $4)"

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

static const char **
hold_parameters(const char *tables, int timeout_ms)
{
	const char **parameters = palloc(4 * sizeof(char *));

	parameters[0] = psprintf("%u", QuorumShmem->identity.node_id);

	/* A member needs to catch up with this node only to look up the names of tables. */
	parameters[1] = psprintf(UINT64_FORMAT, strcmp(tables, NO_TABLES) != 0 ? turn_applied_index() : 0);
	parameters[2] = tables;
	parameters[3] = psprintf("%d", timeout_ms);
	return parameters;
}

/* Calls quorum.hold_tables() on the connected members. */
static void
call_hold_tables(const List *calls, const char *tables, int timeout_ms, bool is_trial)
{
	if (calls != NIL)
		remote_waits_announce();
	held_peers_ask(calls, is_trial, HOLD_TABLES_SQL, 4, hold_parameters(tables, timeout_ms));
}

/* Returns whether the member has taken the locks, and raises *index to its chosen index at that time. */
static bool
read_answer(const PeerCall *call, uint64 *index)
{
	const char *text = call->answer != NULL ? call->answer->rows[0][0] : NULL;
	uint64		locked_at = text != NULL ? strtoull(text, NULL, 10) : 0;

	if (call->why_not != NULL)
		ereport(NOTICE,
				(errmsg("node \"%s\" cannot be reached: its writers do not wait for this schema change",
						call->member->node_name),
				 errdetail_internal("%s", call->why_not)));
	else if (call->answer != NULL && text == NULL)
		ereport(NOTICE,
				(errmsg("node \"%s\" is not applying the log: its writers do not wait for this schema change",
						call->member->node_name),
				 errdetail("Its apply worker is not running.")));
	*index = Max(*index, locked_at);
	return locked_at != 0;
}

/* Takes a member's schema change lock. */
static void
lock_on_other(PeerCall *call, int timeout_ms, uint64 *index)
{
	/* A reused connection may turn out to be broken. The second attempt opens a new one. */
	call->answer = NULL;
	for (int attempt = 0; attempt < ATTEMPTS && call->answer == NULL; attempt++)
	{
		held_peers_open(list_make1(call), false);
		call_hold_tables(list_make1(call), NO_TABLES, timeout_ms, false);
	}
	*held_peer_has_schema_lock(call->member) = read_answer(call, index);
}

/*
 * Like lock_on_other(), but returns false if the member's schema change lock is not granted soon.
 * *waited_ms adds up these waits, so that lock_timeout limits their sum.
 */
static bool
try_lock_on_later(PeerCall *call, int64 *waited_ms, uint64 *index)
{
	MemoryContext context = CurrentMemoryContext;
	volatile bool is_last = LockTimeout > 0 && LockTimeout - *waited_ms <= LATER_NODE_WAIT_MS;
	volatile int timeout_ms = is_last ? (int) Max(LockTimeout - *waited_ms, 1) : LATER_NODE_WAIT_MS;
	volatile bool is_busy = false;

	PG_TRY();
	{
		lock_on_other(call, timeout_ms, index);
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
	return !is_busy;
}

/*
 * Takes the schema change locks in the order of the nodes' IDs, this node's included, and raises *index
 * to their chosen indexes. At a later node that is busy with another schema change, it returns false
 * if may_start_again, and otherwise passes over that node.
 */
static bool
lock_in_order(const List *calls, bool may_start_again, int64 *waited_ms, uint64 *index)
{
	ListCell   *cell;

	held_peers_open(calls, false);
	foreach(cell, calls)
	{
		PeerCall   *call = lfirst(cell);
		bool		is_later = call->member->node_id > shmem_node_id();

		if (is_later)
			replicated_schemas_lock_ddl(RowExclusiveLock);

		/* An earlier statement has taken this lock, and its table locks block others by now. */
		if (cluster_locks_are_held() && call->peer != NULL && *held_peer_has_schema_lock(call->member))
			continue;
		*held_peer_has_schema_lock(call->member) = false;
		if (!is_later)
			lock_on_other(call, LockTimeout, index);
		else if (!try_lock_on_later(call, waited_ms, index))
		{
			if (may_start_again)
				return false;
			ereport(NOTICE,
					(errmsg("node \"%s\" is running another schema change: its writers do not wait for this one",
							call->member->node_name),
					 errdetail("Waiting for that node could deadlock.")));
		}
	}
	replicated_schemas_lock_ddl(RowExclusiveLock);
	return true;
}

/* Locks the tables wherever we have the schema change lock. Returns false if a connection was lost. */
static bool
lock_tables_at_once(const List *calls, const char *tables, uint64 *index)
{
	List	   *locked = NIL;
	bool		all_answered = true;
	ListCell   *cell;

	foreach(cell, calls)
		if (*held_peer_has_schema_lock(((PeerCall *) lfirst(cell))->member))
			locked = lappend(locked, lfirst(cell));
	call_hold_tables(locked, tables, LockTimeout, false);
	foreach(cell, locked)
	{
		(void) read_answer(lfirst(cell), index);
		all_answered &= ((PeerCall *) lfirst(cell))->answer != NULL;
	}
	return all_answered;
}

static void
catch_up(uint64 index)
{
	if (!read_wait_until_applied(index, INT_MAX))
		gate_report_no_writes();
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

	/* The schema change lock is lost with a connection, and must be taken again by the same rules. */
	for (int attempt = 0; attempt < ATTEMPTS; attempt++)
	{
		List	   *calls;

		while (!lock_in_order(calls = other_data_nodes(), may_start_again, &waited_ms, &index))
		{
			held_peers_release();
			replicated_schemas_unlock_ddl(RowExclusiveLock);
			may_start_again = !remote_waits_are_blocked_by_me();
		}

		/* That may take a resync, whose donor could not read a table that we have locked. */
		catch_up(index);
		if (strcmp(tables, NO_TABLES) == 0 || lock_tables_at_once(calls, tables, &index))
			break;
	}

	/* The statement must see all rows that other nodes committed before the locks were granted. */
	catch_up(index);
}

/*
 * Tries to take all locks in one round trip. This cannot deadlock: the only long wait is for this node's
 * schema change lock, and no other cluster lock is held then.
 */
static bool
try_everywhere(const List *tables, bool with_dependents)
{
	List	   *calls = other_data_nodes();
	List	   *reached = NIL;
	uint64		index = 0;
	bool		is_granted = true;
	ListCell   *cell;

	held_peers_open(calls, false);
	replicated_schemas_lock_ddl(RowExclusiveLock);
	foreach(cell, calls)
	{
		PeerCall   *call = lfirst(cell);

		if (call->peer == NULL)
			continue;
		reached = lappend(reached, call);
		if (with_dependents && tables != NIL)
			peer_send_command(call->peer, HOLD_TABLES_SQL, 4,
							  hold_parameters(describe_tables(tables, true, true), TRIAL_WAIT_MS));
	}
	call_hold_tables(reached, describe_tables(tables, false, false), TRIAL_WAIT_MS, true);
	foreach(cell, reached)
		is_granted &= ((PeerCall *) lfirst(cell))->answer != NULL;
	foreach(cell, is_granted ? calls : NIL)
		*held_peer_has_schema_lock(((PeerCall *) lfirst(cell))->member) = read_answer(lfirst(cell), &index);

	/* A node that lags must not catch up while it keeps the tables locked. */
	if (is_granted && read_wait_until_applied(index, TRIAL_CATCH_UP_MS))
		return true;
	held_peers_roll_back(reached);
	replicated_schemas_unlock_ddl(RowExclusiveLock);
	return false;
}

static void
take(const List *tables, bool awaits_holders, bool with_dependents)
{
	gate_check_may_write();

	/* A failed trial rolls back the transactions on the other nodes, so they must hold nothing yet. */
	if (cluster_locks_are_held() || held_peers_exist() || !try_everywhere(tables, with_dependents))
	{
		/* A transaction that already blocks others saves the round trip, and waits in the queue. */
		if (awaits_holders && (!cluster_locks_are_held() || with_dependents))
			cluster_locks_await_holders(tables, with_dependents);

		/* A later statement of the transaction contacts the other nodes only if it has tables to lock. */
		if (!cluster_locks_are_held() || tables != NIL)
			lock_everywhere(describe_tables(tables, false, false));
	}
	capture_note_schema_change();
	held_in = LOCAL_XID(MyProc);
}

void
cluster_locks_take(const List *tables)
{
	/* In single-primary mode no other node has writers, so the local lock is enough. */
	if (writer_is_multi_primary())
		take(tables, false, false);
	else
		replicated_schemas_lock_ddl(RowExclusiveLock);
}

void
cluster_locks_take_after_holders(const List *tables, bool with_dependents)
{
	if (writer_is_multi_primary())
		take(tables, true, with_dependents);
	else
		cluster_locks_await_holders(tables, with_dependents);
}

void
cluster_locks_await_holders(const List *tables, bool with_dependents)
{
	List	   *calls;

	if (tables == NIL)
		return;

	/* On a node that does not answer, apply aborts them after the grace period. */
	calls = other_data_nodes();
	held_peers_open(calls, false);
	call_hold_tables(calls, describe_tables(tables, true, with_dependents), LockTimeout, false);
}
