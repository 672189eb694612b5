/*
 * named_sequences.c
 *	  Encodes and applies moves of sequences by name.  transaction/capture/effects/sequence_commit.c decides
 *	  which ones a transaction needs.
 *
 * A sequence outside the replicated schemas may be missing on a node, or its name may stand for
 * something else there.  That must not stop the log, so such a move is ignored.
 *
 * Locks: ROW EXCLUSIVE on a sequence that is moved; ACCESS SHARE while one is read.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "base/util/compat.h"
#include "log/sequences/interleaving.h"
#include "log/sequences/named_sequences.h"
#include "log/sequences/sequence_place.h"
#include "log/sequences/sequence_reserves.h"

/* Flags of WRITESET_SEQUENCE_MOVE. */
#define MOVE_NOT_CALLED 1
#define MOVE_EXACT 2
#define MOVE_MULTI_PRIMARY 4
#define MOVE_ALL_FLAGS (MOVE_NOT_CALLED | MOVE_EXACT | MOVE_MULTI_PRIMARY)

/* ---- writing ---- */

/* Returns false if the sequence has been dropped. */
static bool
put_operation(StringInfo buffer, WriteSetOperation operation, Oid sequence, int64 value)
{
	HeapTuple	tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(sequence));
	Form_pg_class form;
	char	   *schema;
	char	   *owner;

	if (!HeapTupleIsValid(tuple))
		return false;
	form = (Form_pg_class) GETSTRUCT(tuple);
	schema = get_namespace_name(form->relnamespace);
	owner = GetUserNameFromId(form->relowner, true);
	if (schema != NULL && owner != NULL)
	{
		pq_sendbyte(buffer, operation);
		pq_sendint64(buffer, 0);
		writeset_put_text(buffer, schema);
		writeset_put_text(buffer, NameStr(form->relname));
		writeset_put_text(buffer, owner);
		pq_sendint64(buffer, value);
	}
	ReleaseSysCache(tuple);
	return schema != NULL && owner != NULL;
}

bool
named_sequence_put_move(StringInfo buffer, Oid sequence, const SequenceMove *move)
{
	if (!put_operation(buffer, WRITESET_SEQUENCE_MOVE, sequence, move->to.value))
		return false;
	pq_sendbyte(buffer, (move->to.is_called ? 0 : MOVE_NOT_CALLED) |
				(move->is_exact ? MOVE_EXACT : 0) |
				(move->is_multi_primary ? MOVE_MULTI_PRIMARY : 0));
	return true;
}

bool
named_sequence_put(StringInfo buffer, Oid sequence)
{
	SequenceState state;

	return sequence_state_read(sequence, &state) &&
		named_sequence_put_move(buffer, sequence, &(SequenceMove) {.to = state.place});
}

static void
put_for_copy(StringInfo buffer, Oid sequence, bool is_multi_primary)
{
	SequenceScope scope = sequence_scope(sequence);
	SequenceMove move = {.is_multi_primary = is_multi_primary};
	SequenceState state;

	if (scope != SEQUENCE_REPLICATED && (scope != SEQUENCE_UNDECLARED || is_multi_primary))
		return;
	if (!sequence_state_read(sequence, &state))
		return;
	move.to = state.place;

	/* With one primary the donor's position is the cluster's, even if the receiver's is higher. */
	move.is_exact = !is_multi_primary && scope == SEQUENCE_REPLICATED;
	if (move.to.is_called)
		move.to.value = interleaving_upper_bound(sequence, move.to.value);
	(void) named_sequence_put_move(buffer, sequence, &move);
}

void
named_sequences_put_all(StringInfo buffer, bool is_multi_primary)
{
	Relation	catalog;
	SysScanDesc scan;
	HeapTuple	tuple;

	/*
	 * The receiver never sees the entries with this node's reserves, and the positions that it gets
	 * fall short of them.  So the next call of nextval() has to write a new reserve.
	 */
	sequence_reserves_drop_all();
	catalog = table_open(SequenceRelationId, AccessShareLock);
	scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		put_for_copy(buffer, ((Form_pg_sequence) GETSTRUCT(tuple))->seqrelid, is_multi_primary);
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
}

/* ---- applying ---- */

void
named_sequence_apply(WriteSetReader *reader, WriteSetOperation operation)
{
	char	   *schema_name = writeset_read_text(reader);
	char	   *name = writeset_read_text(reader);
	char	   *owner = writeset_read_text(reader);
	int64		value = (int64) writeset_read_u64(reader);
	uint8		flags = operation == WRITESET_SEQUENCE_MOVE ? writeset_read_u8(reader) : 0;
	Oid			schema = get_namespace_oid(schema_name, true);
	Oid			sequence = OidIsValid(schema) ? get_relname_relid(name, schema) : InvalidOid;
	SequenceMove move = {.to = {value, (flags & MOVE_NOT_CALLED) == 0}};
	SequenceScope scope;

	if ((flags & ~MOVE_ALL_FLAGS) != 0)
		writeset_malformed("a move of a sequence has unknown flags");
	if (get_rel_relkind(sequence) != RELKIND_SEQUENCE ||
		!owns_table(get_role_oid(owner, true), sequence))
		return;
	scope = sequence_scope(sequence);
	if (scope == SEQUENCE_LOCAL)
		return;

	/* Rows that only this node has may hold higher values, so their sequence never goes back. */
	move.is_exact = (flags & MOVE_EXACT) != 0 && scope != SEQUENCE_OF_LOCAL_TABLE;
	move.is_multi_primary = (flags & MOVE_MULTI_PRIMARY) != 0;
	sequence_move(sequence, &move);
	if (move.is_exact)
		sequence_reserve_drop(sequence);
}

bool
named_sequence_may_move_back(const WriteSetReader *change)
{
	const StringInfoData *bytes = &change->data;

	/* The flags are the last field. */
	return bytes->data[0] == WRITESET_SEQUENCE_MOVE && (bytes->data[bytes->len - 1] & MOVE_EXACT) != 0;
}

void
named_sequences_apply_all(WriteSetReader *reader, void (*after_each) (void))
{
	while (reader->data.cursor < reader->data.len)
	{
		if (writeset_read_u8(reader) != WRITESET_SEQUENCE_MOVE || writeset_read_u64(reader) != 0)
			writeset_malformed("a list of sequences holds another operation");
		named_sequence_apply(reader, WRITESET_SEQUENCE_MOVE);
		after_each();
	}
}
