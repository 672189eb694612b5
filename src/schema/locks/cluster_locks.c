/*
 * cluster_locks.c
 *	  Locks tables on all nodes for a statement that changes them; see the header.
 *
 * On each of the others a session of ours does it (held_tables.c), over a connection that lasts as long as the transaction (transaction/remote/held_peers.h).  All nodes are asked in the order of their
 * numbers, this one too: so of two that want to change the schema one waits for the other, and neither for ever.
 *
 * Locks: ROW EXCLUSIVE on the turn of this node (replicated_schemas_take_turn()).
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
#include "ipc/known_nodes.h"
#include "ipc/turn.h"
#include "schema/locks/cluster_locks.h"
#include "schema/locks/ddl_locks.h"
#include "schema/locks/remote_waits.h"
#include "transaction/capture/capture.h"
#include "transaction/remote/held_peers.h"
#include "transaction/sessions/may_write.h"
#include "transaction/sessions/writer.h"

#define ATTEMPTS 2

static LocalTransactionId held_in = InvalidLocalTransactionId;

bool
cluster_locks_are_held(void)
{
	return held_in == LOCAL_XID(MyProc);
}

/* Schema, name and mode of each, as an array in text form.  A negative mode asks only to wait for its holders. */
static char *
describe_tables(const List *tables, bool only_waits)
{
	Datum	   *texts = palloc((Size) list_length(tables) * 3 * sizeof(Datum) + 1);
	int			count = 0;
	ListCell   *cell;

	foreach(cell, tables)
	{
		const TableLock *table = lfirst(cell);
		char	   *name = get_rel_name(table->relid);
		char	   *schema = get_namespace_name(get_rel_namespace(table->relid));

		if (name == NULL || schema == NULL)
			continue;
		texts[count++] = CStringGetTextDatum(schema);
		texts[count++] = CStringGetTextDatum(name);
		texts[count++] = CStringGetTextDatum(psprintf("%d", only_waits ? -table->mode : table->mode));
	}
	return OidOutputFunctionCall(F_ARRAY_OUT, PointerGetDatum(construct_array(texts, count, TEXTOID, -1, false, TYPALIGN_INT)));
}

/* NULL: there was no answer, since the node or the link is gone, or its extension is still to be updated.  *why_not: that is why there was no question. */
static PeerResult *
ask(const MemberState *member, const char *tables, char **why_not)
{
	const char *parameters[4] = {psprintf("%u", QuorumShmem->identity.node_id), psprintf(UINT64_FORMAT, turn_applied_index()), tables, psprintf("%d", LockTimeout)};
	MemoryContext context = CurrentMemoryContext;
	PeerResult *answer = NULL;

	remote_waits_announce();
	PG_TRY();
	{
		PeerConnection *peer = held_peer(member, why_not);

		if (peer != NULL)
			answer = peer_query_patiently(peer, "SELECT quorum.hold_tables($1, $2, $3, $4)", lengthof(parameters), parameters);
	}
	PG_CATCH();
	{
		if (geterrcode() != ERRCODE_CONNECTION_FAILURE && geterrcode() != ERRCODE_ADMIN_SHUTDOWN && geterrcode() != ERRCODE_UNDEFINED_FUNCTION)
			PG_RE_THROW();
		MemoryContextSwitchTo(context);
		FlushErrorState();
	}
	PG_END_TRY();
	return answer;
}

/* Returns how far the log was there when the tables were locked; 0: they are not.  A connection that was spared may have been lost: then there is another one. */
static uint64
lock_on_other(const MemberState *member, const char *tables)
{
	char	   *why_not = NULL;
	PeerResult *answer = NULL;

	for (int attempt = 0; attempt < ATTEMPTS && answer == NULL && why_not == NULL && !known_node_is_lost(member->node_id); attempt++)
		answer = ask(member, tables, &why_not);
	if (why_not != NULL)
		ereport(NOTICE,
				(errmsg("node \"%s\" cannot be reached: its writers do not wait for this schema change", member->node_name),
				 errdetail_internal("%s", why_not)));
	else if (answer != NULL && answer->rows[0][0] == NULL)
		ereport(NOTICE,
				(errmsg("node \"%s\" is not applying the log: its writers do not wait for this schema change", member->node_name),
				 errdetail("Its apply worker is not running.")));
	return answer != NULL && answer->rows[0][0] != NULL ? strtoull(answer->rows[0][0], NULL, 10) : 0;
}

static int
compare_members(const void *left, const void *right)
{
	uint32		left_id = ((const MemberState *) left)->node_id;
	uint32		right_id = ((const MemberState *) right)->node_id;

	return left_id < right_id ? -1 : left_id > right_id;
}

static void
lock_everywhere(const char *tables)
{
	NodeStatus *status = palloc(sizeof(NodeStatus));
	NodeIdentity identity;
	uint64		index = 0;

	shmem_get_identity(&identity);
	shmem_get_status(status);
	qsort(status->members, status->member_count, sizeof(MemberState), compare_members);
	for (int i = 0; i < status->member_count; i++)
		if (status->members[i].node_id == identity.node_id)
			replicated_schemas_take_turn(RowExclusiveLock);
		else if (!status->members[i].is_witness)
		{
			uint64		locked_at = lock_on_other(&status->members[i], tables);

			index = Max(index, locked_at);
		}
	pfree(status);
	if (!read_wait_until_applied(index, INT_MAX))
		gate_report_no_writes();
}

void
cluster_locks_take(const List *tables)
{
	if (!writer_is_each_node())
	{
		replicated_schemas_take_turn(RowExclusiveLock);
		return;
	}
	gate_check_may_write();
	if (!cluster_locks_are_held() || tables != NIL)
		lock_everywhere(describe_tables(tables, false));
	capture_note_schema_change();
	held_in = LOCAL_XID(MyProc);
}

void
cluster_locks_await_holders(const List *tables)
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
		if (member->node_id != QuorumShmem->identity.node_id && !member->is_witness && !known_node_is_lost(member->node_id))
			(void) ask(member, describe_tables(tables, true), &why_not);
	}
	pfree(status);
}
