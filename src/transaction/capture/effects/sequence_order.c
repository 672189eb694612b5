/*
 * sequence_order.c
 *	  In multi-primary mode, the values of a replicated sequence rise, and never repeat.
 *
 * Values rise
 * -----------
 *	 1. The entry of a transaction that has drawn a value holds the sequence's position, or follows an
 *		entry that does (sequence_commit.c).  A node that has applied it gives only later values.
 *	 2. A statement that draws from such a sequence passes the read barrier first, even a plain INSERT,
 *		and at any isolation level (transaction/reads/read_barrier.c).
 *
 * So an INSERT cannot overtake apply, and its value is past those of all INSERTs that were acknowledged
 * before it began.  With a read lease that costs no message.  As on one server, CACHE gives each
 * session its own range, and CYCLE starts again.  Rule 2 needs a plan that names the sequence, so it
 * misses a nextval() whose argument is computed.
 *
 * Values never repeat
 * -------------------
 * An interleaved sequence has other values on each node (log/sequences/interleaving.h).  One with its
 * own INCREMENT, MAXVALUE or CYCLE does not, nor does one of a replicated schema that feeds no column.
 * For those:
 *
 *	 3. A transaction that has used the sequence always has an entry, with a key that conflicts with the
 *		same key from any other node.  Its base is an index that was applied before the first value.
 *	 4. A session forgets the values that it has cached when such a transaction aborts.
 *
 * Let two nodes commit values at indexes i < j.  By rule 3 the second had applied i before it drew, and
 * by rule 1 its sequence was then past all values of the first.  A cached value was drawn by an earlier
 * transaction, which has committed by rule 4, and so the same argument covers it.  For a cycling
 * sequence "past" means nothing, so its entries set the other nodes to exactly their position.
 *
 * Outside the replicated schemas, a sequence of no table is each node's own, and nothing shows where its values
 * go.  So a transaction that has drawn from one cannot insert or update marked rows, unless the statements that
 * name the sequence write local tables only.  A value from an earlier transaction is like any other constant.
 *
 * Any release applies and certifies these entries, but a member that runs 1.5 follows no rule itself.
 *
 * Locks: relies on the ROW EXCLUSIVE lock that nextval() keeps until the transaction ends.
 */
#include "postgres.h"

#include "access/relation.h"
#include "catalog/namespace.h"
#include "commands/sequence.h"
#include "common/hashfn.h"
#include "optimizer/optimizer.h"
#include "parser/parsetree.h"
#include "storage/proc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/node/log_format.h"
#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/commit_memory.h"
#include "base/util/compat.h"
#include "base/util/compat_query.h"
#include "base/util/own_locks.h"
#include "base/util/relation_name.h"
#include "ipc/proposals/turn.h"
#include "log/sequences/interleaving.h"
#include "log/sequences/sequences.h"
#include "transaction/capture/effects/sequence_order.h"
#include "transaction/capture/keys/certified_keys.h"
#include "transaction/capture/rows/written_tables.h"
#include "transaction/sessions/writer.h"

#define SEQUENCE_KEYS UINT64CONST(0x7365717565303031)

/* The last transaction that has started a statement in multi-primary mode. */
static LocalTransactionId transaction = InvalidLocalTransactionId;
static uint64 base = 0;			/* rule 3 */
static bool base_is_final = false;

/* Rule 4: relations from which a transaction may have drawn without committing, in TopMemoryContext. */
static List *uncertified = NIL;
static bool is_certifying = false;	/* the list is that of the transaction that is committing */

/* The sequences of no table that a transaction's writing statements have named.  The lists are in commit_memory(). */
typedef struct NamedSequences
{
	LocalTransactionId transaction;
	List	   *for_local;
	List	   *for_marked;
} NamedSequences;

/* ---- rule 2 ---- */

static bool
is_replicated_sequence(Oid relid)
{
	return get_rel_relkind(relid) == RELKIND_SEQUENCE && sequence_scope(relid) == SEQUENCE_REPLICATED;
}

static bool
has_replicated_identity(Oid relid)
{
	Relation	relation = relation_open(relid, NoLock);
	bool		has_identity = false;

	for (int i = 0; i < RelationGetNumberOfAttributes(relation); i++)
		has_identity |= TupleDescAttr(RelationGetDescr(relation), i)->attidentity != '\0';
	relation_close(relation, NoLock);
	return has_identity && (relation_is_shared(relid) || relation_has_replicated_schema(relid));
}

/* A plan depends on each constant of type regclass, and so on the argument of nextval() in a default. */
bool
plan_uses_replicated_sequence(const PlannedStmt *plan)
{
	ListCell   *cell;

	foreach(cell, plan->relationOids)
		if (is_replicated_sequence(lfirst_oid(cell)))
			return true;
	if ((plan->commandType == CMD_UPDATE || plan->commandType == CMD_DELETE) && !plan->hasModifyingCTE)
		return false;
	foreach_result_relation(index, plan)
		if (has_replicated_identity(rt_fetch(index, plan->rtable)->relid))
			return true;
	return false;
}

/* PL/pgSQL evaluates a simple expression without starting a query, but takes none with this flag for simple. */
void
sequence_order_note_parsed(const ParseState *state, Query *query)
{
	List	   *relids;
	List	   *functions;
	bool		has_policies;
	ListCell   *cell;

	if (state->p_pre_columnref_hook == NULL || query->commandType != CMD_SELECT || query->rtable != NIL ||
		query->hasSubLinks || !in_quorum_database() || database_is_replicated())
		return;
	extract_query_dependencies((Node *) query, &relids, &functions, &has_policies);
	foreach(cell, relids)
		query->hasSubLinks |= is_replicated_sequence(lfirst_oid(cell));
}

/* ---- sequences of no table ---- */

static NamedSequences *
named_sequences(void)
{
	static NamedSequences named;

	if (named.transaction != LOCAL_XID(MyProc))
		named = (NamedSequences) {.transaction = LOCAL_XID(MyProc)};
	return &named;
}

void
sequence_order_note_targets(const PlannedStmt *plan)
{
	NamedSequences *named = named_sequences();
	List	  **sequences = NULL;
	ListCell   *cell;

	foreach_result_relation(index, plan)
		if (sequences != &named->for_marked)
			sequences = relation_is_marked(rt_fetch(index, plan->rtable)->relid) ? &named->for_marked : &named->for_local;
	foreach(cell, sequences != NULL ? plan->relationOids : NIL)
		if (get_rel_relkind(lfirst_oid(cell)) == RELKIND_SEQUENCE && sequence_scope(lfirst_oid(cell)) == SEQUENCE_UNDECLARED)
		{
			MemoryContext old_context = MemoryContextSwitchTo(commit_memory());

			*sequences = list_append_unique_oid(*sequences, lfirst_oid(cell));
			MemoryContextSwitchTo(old_context);
		}
}

/* Returns a user's marked table to which this transaction has given new values, or InvalidOid. */
static Oid
filled_marked_table(void)
{
	FOREACH_WRITTEN(written)
		if ((written->tuples_inserted > 0 || written->tuples_updated > 0) && relation_is_marked(written_relid(written)) &&
			get_rel_namespace(written_relid(written)) != get_namespace_oid("quorum", false))
			return written_relid(written);
	return InvalidOid;
}

void
sequence_order_check_unowned(const FormData_pg_sequence *definition)
{
	const NamedSequences *named = named_sequences();
	Oid			sequence = definition->seqrelid;
	Oid			table;

	/* One with another increment may have been interleaved by hand. */
	if (definition->seqincrement != 1 || !interleaving_is_in_force() || log_format_in_force() < LOG_FORMAT_SHARED_RULES ||
		(list_member_oid(named->for_local, sequence) && !list_member_oid(named->for_marked, sequence)))
		return;
	table = filled_marked_table();
	if (OidIsValid(table))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot write replicated table \"%s\" with values of local sequence \"%s\"",
						get_rel_name(table), get_rel_name(sequence)),
				 errdetail("The sequence belongs to no table, so each node would generate the same values."),
				 errhint("Name its column, in a replicated or a local table, with ALTER SEQUENCE ... OWNED BY.")));
}

/* ---- rules 3 and 4 ---- */

static bool
needs_key(const FormData_pg_sequence *definition)
{
	return interleaving_is_in_force() && !sequence_is_interleaved((Form_pg_sequence) definition) &&
		sequence_scope(definition->seqrelid) == SEQUENCE_REPLICATED;
}

/* What stands for the sequence on all nodes: the ID of the table that it feeds, or else its name. */
static uint64
shared_id(Oid sequence)
{
	Oid			relid = sequence_fed_table(sequence);
	const ReplicatedTable *table = OidIsValid(relid) ? replicated_table_by_relid(relid) : NULL;
	const char *name;

	if (table != NULL)
		return table->table_id;
	name = qualified_name_of(sequence);
	return hash_bytes_extended((const unsigned char *) name, (int) strlen(name), SEQUENCE_KEYS);
}

/* PostgreSQL can only discard the caches of all sequences, together with currval(). */
static void
forget_uncertified_values(void)
{
	FormData_pg_sequence definition;
	ListCell   *cell;

	foreach(cell, uncertified)
		if (sequence_definition(lfirst_oid(cell), &definition) && definition.seqcache > 1 && needs_key(&definition))
			ResetSequenceCaches();
	list_free(uncertified);
	uncertified = NIL;
}

static void
note_uncertified(const List *relids)
{
	MemoryContext old_context = MemoryContextSwitchTo(TopMemoryContext);

	uncertified = list_concat_unique_oid(uncertified, relids);
	MemoryContextSwitchTo(old_context);
}

static bool
has_drawn(void)
{
	ListCell   *cell;

	foreach(cell, sequences_locked_here())
		if (sequence_scope(lfirst_oid(cell)) == SEQUENCE_REPLICATED)
			return true;
	return false;
}

pg_attribute_hot void
sequence_order_note_start(bool may_draw)
{
	uint64		applied;

	if (transaction == LOCAL_XID(MyProc) && (base_is_final || !may_draw))
		return;
	if (am_apply_worker || !IsTransactionState() || !in_quorum_database() || !writer_is_multi_primary())
		return;
	applied = turn_applied_index();
	if (transaction != LOCAL_XID(MyProc))
	{
		forget_uncertified_values();
		transaction = LOCAL_XID(MyProc);
		base_is_final = false;
	}

	/* A later base causes fewer conflicts, and is right as long as no value has been drawn. */
	else if (applied != base)
		base_is_final = has_drawn();
	if (!base_is_final)
		base = applied;
}

bool
sequence_order_certify(const FormData_pg_sequence *definition, int64 position)
{
	uint64		step = definition->seqincrement > 0 ? (uint64) definition->seqincrement :
		-(uint64) definition->seqincrement;
	VersionedKeys *keys;
	uint64		id;

	if (!needs_key(definition))
		return false;
	id = shared_id(definition->seqrelid);

	/* If the transaction is prepared, its abort no longer finds the lock. */
	note_uncertified(list_make1_oid(definition->seqrelid));
	is_certifying = true;

	/*
	 * Versioned keys conflict only if their versions differ, which here are the nodes' IDs.  Apply moves
	 * a sequence by whole steps.  So positions with different remainders never meet, unless they cycle.
	 * But a value of a sequence without a column may stand for a whole step, as Hibernate's does.
	 */
	keys = MemoryContextAlloc(commit_memory(), sizeof(VersionedKeys));
	keys->hash = hash_combine64(SEQUENCE_KEYS,
								definition->seqcycle || !OidIsValid(sequence_fed_table(definition->seqrelid)) ? 0 :
								((uint64) position - (uint64) PG_INT64_MIN) % step);
	keys->version = (uint16) shmem_node_id();
	certified_keys_add_versioned_lock(hash_combine64(keys->hash, id), CERTIFIER_TABLE_ROW_SHARE,
									  id, definition->seqrelid, InvalidOid, NULL, keys);

	/* A subscription's worker starts no statements. */
	if (transaction == LOCAL_XID(MyProc))
		certified_keys_lower_base(base);
	return true;
}

pg_attribute_hot void
sequence_order_commit(void)
{
	if (is_certifying)
	{
		list_free(uncertified);
		uncertified = NIL;
	}
	is_certifying = false;
}

/* The catalogs cannot be read now, so the next transaction looks for sequences among the relations. */
void
sequence_order_abort(void)
{
	is_certifying = false;
	if (transaction != InvalidLocalTransactionId)
		note_uncertified(own_locks_list(RowExclusiveLock));
}
