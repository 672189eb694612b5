/*
 * sequences.c
 *	  Sequences that feed columns of replicated tables: identity columns and defaults with nextval().
 *
 * Sequences are not transactional, and each node has its own.  A write set that inserts into a table says how far the sequences of its
 * columns are on the node that proposes it; who applies it moves its own ones so far that their next values are past that.  So a new
 * leader hands out values that are not in the tables yet, and so does a node whose crash lost the last steps of a sequence.
 *
 * Process: client backend (writer), apply worker (reader).  Must never move a sequence back, except by an exact SequenceMove, nor fail over one that is missing or smaller
 * here: a sequence is no part of what the nodes agree on.
 *
 * The one cache of this file holds both the sequences of a table and the scope of a sequence.  An
 * entry is made when it is first needed, so a session looks only at relations that it uses.
 *
 * Locks: ROW EXCLUSIVE on the sequence, as nextval() takes.  ACCESS SHARE on a table while its sequences are looked up.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/relation.h"
#include "catalog/dependency.h"
#include "catalog/indexing.h"
#include "catalog/pg_attrdef.h"
#include "catalog/pg_class.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_sequence.h"
#include "commands/sequence.h"
#include "common/int.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "base/catalog/local_objects.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/util/catalog_scan.h"
#include "base/util/compat.h"
#include "base/util/internal_query.h"
#include "base/util/own_locks.h"
#include "base/util/relation_cache.h"
#include "base/util/relcache_callbacks.h"
#include "log/entries/writeset.h"
#include "log/sequences/interleaving.h"
#include "log/sequences/sequence_place.h"
#include "log/sequences/sequences.h"

#define MAX_SEQUENCES_PER_TABLE 16
#define STEPS_AHEAD 32			/* one change of a sequence here for so many of its steps elsewhere */

typedef struct TableSequence
{
	uint16		column;			/* live columns in order, from 0 */
	Oid			sequence;
	bool		is_known;
	int64		known_value;	/* the sequence here is there or further */
} TableSequence;

typedef struct SequencesOfTable
{
	CachedRelation cached;
	int			count;
	TableSequence sequences[MAX_SEQUENCES_PER_TABLE];

	/* if the relation is itself a sequence */
	uint64		scope_version;	/* the scope is valid while this equals catalog_version */
	SequenceScope scope;
} SequencesOfTable;

/* Grows at each invalidation: a change of any table or schema can change the scope of a sequence. */
static uint64 catalog_version = 1;

/* ---- which sequences ---- */

/* The sequence that the default expression of a column refers to, or InvalidOid. */
static Oid
sequence_of_default(Oid relid, AttrNumber attribute)
{
	ObjectAddress expression = {AttrDefaultRelationId, GetAttrDefaultOid(relid, attribute), 0};
	Oid			sequence = InvalidOid;
	ListCell   *cell;

	foreach(cell, catalog_scan_dependencies(&expression, NULL))
	{
		Form_pg_depend form = (Form_pg_depend) GETSTRUCT((HeapTuple) lfirst(cell));

		if (form->refclassid == RelationRelationId && get_rel_relkind(form->refobjid) == RELKIND_SEQUENCE)
			sequence = form->refobjid;
	}
	return sequence;
}

static Oid
sequence_of_column(Relation relation, Form_pg_attribute attribute)
{
	if (attribute->attidentity != '\0')
		return identity_sequence(relation, attribute->attnum);
	if (attribute->atthasdef && attribute->attgenerated == '\0')
		return sequence_of_default(RelationGetRelid(relation), attribute->attnum);
	return InvalidOid;
}

static void
find_sequences(SequencesOfTable *table)
{
	Relation	relation = try_relation_open(table->cached.relid, AccessShareLock);
	TupleDesc	descriptor;
	uint16		column = 0;

	table->count = 0;
	if (relation == NULL)
		return;					/* somebody has just dropped it */
	descriptor = RelationGetDescr(relation);
	for (int i = 0; i < descriptor->natts && table->count < MAX_SEQUENCES_PER_TABLE; i++)
	{
		Form_pg_attribute attribute = TupleDescAttr(descriptor, i);
		Oid			sequence;

		if (attribute->attisdropped)
			continue;
		sequence = sequence_of_column(relation, attribute);
		if (OidIsValid(sequence))
		{
			TableSequence *entry = &table->sequences[table->count++];

			memset(entry, 0, sizeof(TableSequence));
			entry->column = column;
			entry->sequence = sequence;
		}
		column++;
	}
	relation_close(relation, AccessShareLock);
}

static void
note_catalog_change(Datum argument, Oid relid)
{
	catalog_version++;
}

static void
note_invalidation(void *entry, Oid relid)
{
	SequencesOfTable *table = entry;

	for (int i = 0; i < table->count; i++)
		if (table->sequences[i].sequence == relid)
			table->sequences[i].is_known = false;	/* TRUNCATE may have started it again */
}

static RelationCache tables = {
	"pg_quorum sequences of tables", sizeof(SequencesOfTable), note_invalidation
};

static SequencesOfTable *
sequences_of(Oid relid)
{
	SequencesOfTable *table = relation_cache_entry(&tables, relid);

	if (!table->cached.valid)
	{
		find_sequences(table);
		table->cached.valid = true;
	}
	return table;
}

List *
sequences_of_table(Oid relid)
{
	SequencesOfTable *table = sequences_of(relid);
	List	   *sequences = NIL;

	for (int i = 0; i < table->count; i++)
		sequences = lappend_oid(sequences, table->sequences[i].sequence);
	return sequences;
}

/* The table itself, or one of its partitions, if that is replicated. */
static Oid
replicated_part_of(Oid relid)
{
	List	   *parts = get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE ?
		find_all_inheritors(relid, NoLock, NULL) : list_make1_oid(relid);
	ListCell   *cell;

	foreach(cell, parts)
		if (replicated_table_by_relid(lfirst_oid(cell)) != NULL)
			return lfirst_oid(cell);
	return InvalidOid;
}

/* InvalidOid: no column owns it. */
static Oid
owning_table(Oid sequence)
{
	Oid			table;
	int32		column;

	return sequenceIsOwned(sequence, DEPENDENCY_INTERNAL, &table, &column) ||
		sequenceIsOwned(sequence, DEPENDENCY_AUTO, &table, &column) ? table : InvalidOid;
}

/*
 * A replicated table with a default that refers to the sequence: the one with the lowest ID, so that all
 * nodes find the same.  Lists the other tables that have such a default.
 */
static Oid
table_with_default(Oid sequence, List **other_tables)
{
	Oid			found = InvalidOid;
	uint64		found_id = 0;
	ListCell   *cell;

	foreach(cell, catalog_scan_dependents(RelationRelationId, sequence))
	{
		Form_pg_depend form = (Form_pg_depend) GETSTRUCT((HeapTuple) lfirst(cell));
		const ReplicatedTable *replicated;
		Oid			table;

		if (form->classid != AttrDefaultRelationId)
			continue;
		table = GetAttrDefaultColumnAddress(form->objid).objectId;
		replicated = replicated_table_by_relid(table);
		if (replicated == NULL)
			*other_tables = lappend_oid(*other_tables, table);
		else if (!OidIsValid(found) || replicated->table_id < found_id)
		{
			found = table;
			found_id = replicated->table_id;
		}
	}
	return found;
}

Oid
sequence_fed_table(Oid sequence)
{
	List	   *other_tables = NIL;
	Oid			table = table_with_default(sequence, &other_tables);
	Oid			owner = OidIsValid(table) ? InvalidOid : owning_table(sequence);

	return OidIsValid(owner) ? replicated_part_of(owner) : table;
}

static bool
is_temporary(Oid relid)
{
	HeapTuple	tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(relid));
	bool		is_temp;

	if (!HeapTupleIsValid(tuple))
		return true;			/* dropped meanwhile */
	is_temp = ((Form_pg_class) GETSTRUCT(tuple))->relpersistence == RELPERSISTENCE_TEMP;
	ReleaseSysCache(tuple);
	return is_temp;
}

/* False if there are none. */
static bool
all_keep_rows_local(const List *relids)
{
	ListCell   *cell;

	foreach(cell, relids)
		if (!table_keeps_rows_local(lfirst_oid(cell)))
			return false;
	return relids != NIL;
}

static SequenceScope
find_scope(Oid sequence)
{
	List	   *other_tables = NIL;
	Oid			owner;

	if (is_temporary(sequence))
		return SEQUENCE_LOCAL;
	if (OidIsValid(table_with_default(sequence, &other_tables)))
		return SEQUENCE_REPLICATED;
	if (object_is_local(RelationRelationId, sequence))
		return SEQUENCE_LOCAL;
	owner = owning_table(sequence);
	if (OidIsValid(owner) && OidIsValid(replicated_part_of(owner)))
		return SEQUENCE_REPLICATED;

	/* A replicated schema may hold tables whose rows are not replicated, such as unlogged ones. */
	if (OidIsValid(owner) && get_rel_relkind(owner) != RELKIND_PARTITIONED_TABLE)
		return SEQUENCE_OF_LOCAL_TABLE;
	if (all_keep_rows_local(OidIsValid(owner) ? list_make1_oid(owner) : other_tables))
		return SEQUENCE_OF_LOCAL_TABLE;
	if (relation_has_replicated_schema(sequence))
		return SEQUENCE_REPLICATED;
	return OidIsValid(owner) || other_tables != NIL ? SEQUENCE_OF_LOCAL_TABLE : SEQUENCE_UNDECLARED;
}

SequenceScope
sequence_scope(Oid sequence)
{
	SequencesOfTable *entry = relation_cache_entry(&tables, sequence);
	uint64		version = catalog_version;	/* an invalidation may come during the search */

	if (entry->scope_version != version)
	{
		relcache_callback_add(note_catalog_change);
		entry->scope = find_scope(sequence);
		entry->scope_version = version;
	}
	return entry->scope;
}

bool
sequence_definition(Oid sequence, FormData_pg_sequence *definition)
{
	HeapTuple	tuple = SearchSysCache1(SEQRELID, ObjectIdGetDatum(sequence));

	if (!HeapTupleIsValid(tuple))
		return false;
	memcpy(definition, GETSTRUCT(tuple), offsetof(FormData_pg_sequence, seqcycle) + sizeof(bool));
	ReleaseSysCache(tuple);
	return true;
}

/* ---- what the transaction has used ---- */

static bool
holds_lock(Oid relid, LOCKMODE mode)
{
	LOCKTAG		tag;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, relid);
	return lock_is_held(&tag, mode);
}

/* Every COMMIT that has written asks about the same few tables and indexes, so they are remembered. */
static struct
{
	Oid			relid;
	uint64		version;		/* catalog_version; an OID can be used again */
}			other_relations[251];

static bool
is_known_as_other(Oid relid)
{
	uint32		place = relid % lengthof(other_relations);

	return relid < FirstUnpinnedObjectId ||
		(other_relations[place].relid == relid && other_relations[place].version == catalog_version);
}

List *
sequences_locked_here(void)
{
	List	   *locked = own_locks_list_except(RowExclusiveLock, is_known_as_other);
	ListCell   *cell;

	foreach(cell, locked)
	{
		Oid			relid = lfirst_oid(cell);
		uint32		place = relid % lengthof(other_relations);
		uint64		version = catalog_version;	/* an invalidation may come during the lookup */

		relcache_callback_add(note_catalog_change);
		if (get_rel_relkind(relid) == RELKIND_SEQUENCE)
			continue;
		other_relations[place].relid = relid;
		other_relations[place].version = version;
		locked = foreach_delete_current(locked, cell);
	}
	return locked;
}

bool
sequence_is_altered_here(Oid sequence)
{
	return holds_lock(sequence, ShareRowExclusiveLock) || holds_lock(sequence, AccessExclusiveLock);
}

/*
 * For COMMIT, which must not wait for a table that the transaction has only used in a savepoint that
 * was rolled back.  NULL: another transaction has locked it, so this one has no rows there.
 */
static SequencesOfTable *
sequences_without_waiting(Oid relid)
{
	SequencesOfTable *table = relation_cache_entry(&tables, relid);

	if (table->cached.valid)
		return table;

	/* A conditional request fails behind a waiter, even one that waits for this transaction. */
	if (!holds_lock(relid, RowExclusiveLock) && !holds_lock(relid, AccessExclusiveLock) &&
		!holds_lock(relid, ShareRowExclusiveLock) && !ConditionalLockRelationOid(relid, AccessShareLock))
		return NULL;
	return sequences_of(relid);
}

/* ---- their values ---- */

/* False, and the value as it was: never used, or gone. */
static bool
sequence_last_value(Oid sequence, int64 *value)
{
	SequenceState state;

	if (!sequence_state_read(sequence, &state) || !state.place.is_called)
		return false;
	*value = state.place.value;
	return true;
}

static void
put_value(StringInfo buffer, uint64 table_id, uint16 column, int64 value)
{
	pq_sendbyte(buffer, WRITESET_SEQUENCE);
	pq_sendint64(buffer, table_id);
	pq_sendint16(buffer, column);
	pq_sendint64(buffer, value);
}

static bool
is_carried(Oid sequence, bool with_cycling)
{
	FormData_pg_sequence definition;

	return with_cycling || (sequence_definition(sequence, &definition) && !definition.seqcycle);
}

List *
sequences_carried(Oid relid, bool with_cycling)
{
	SequencesOfTable *table = sequences_without_waiting(relid);
	List	   *sequences = NIL;

	for (int i = 0; table != NULL && i < table->count; i++)
		if (is_carried(table->sequences[i].sequence, with_cycling))
			sequences = lappend_oid(sequences, table->sequences[i].sequence);
	return sequences;
}

uint32
sequences_put(StringInfo buffer, uint64 table_id, Oid relid, bool has_all_rows, bool with_cycling)
{
	SequencesOfTable *table = sequences_without_waiting(relid);
	uint32		count = 0;

	for (int i = 0; table != NULL && i < table->count; i++)
	{
		Oid			sequence = table->sequences[i].sequence;
		int64		value;

		if (!is_carried(sequence, with_cycling))
			continue;

		/*
		 * A transaction that has drawn holds this lock already.  Others do without the sequence
		 * rather than wait for ALTER SEQUENCE, unless they bring a whole table.
		 */
		if (has_all_rows)
			LockRelationOid(sequence, RowExclusiveLock);
		else if (!ConditionalLockRelationOid(sequence, RowExclusiveLock))
			continue;
		if (!sequence_last_value(sequence, &value))
			continue;
		value = interleaving_realign(sequence, value);
		if (has_all_rows)
			value = interleaving_upper_bound(sequence, value);
		put_value(buffer, table_id, table->sequences[i].column, value);
		count++;
	}
	return count;
}

void
sequence_tell_moved(Oid sequence, void (*tell) (const char *operation, Size length))
{
	Oid			relid = sequence_fed_table(sequence);
	SequencesOfTable *table = OidIsValid(relid) ? sequences_without_waiting(relid) : NULL;
	const ReplicatedTable *replicated = table != NULL ? replicated_table_by_relid(relid) : NULL;
	uint64		table_id;
	int64		value;

	if (replicated == NULL || replicated->state != REPLICATED_TABLE_ACTIVE)
		return;
	table_id = replicated->table_id;
	if (!sequence_last_value(sequence, &value))
		return;
	for (int i = 0; i < table->count; i++)
	{
		StringInfoData operation;

		if (table->sequences[i].sequence != sequence)
			continue;
		initStringInfo(&operation);
		put_value(&operation, table_id, table->sequences[i].column, interleaving_upper_bound(sequence, value));
		tell(operation.data, operation.len);
		pfree(operation.data);
	}
}

uint32
sequences_put_values(StringInfo buffer, Oid relid)
{
	SequencesOfTable *table = sequences_of(relid);
	uint32		count = 0;

	for (int i = 0; i < table->count; i++)
	{
		int64		value;

		if (!sequence_last_value(table->sequences[i].sequence, &value))
			continue;
		pq_sendint16(buffer, table->sequences[i].column);
		pq_sendint64(buffer, interleaving_upper_bound(table->sequences[i].sequence, value));
		count++;
	}
	return count;
}

bool
sequence_is_at_or_past(int64 value, int64 goal, int64 increment)
{
	return increment > 0 ? value >= goal : value <= goal;
}

/* Some steps further than asked for, within the sequence's bounds. */
static int64
goal_ahead(int64 value, Form_pg_sequence form)
{
	int64		ahead;

	if (form->seqcycle || pg_mul_s64_overflow(form->seqincrement, STEPS_AHEAD, &ahead) ||
		pg_add_s64_overflow(value, ahead, &ahead) || ahead < form->seqmin || ahead > form->seqmax)
		return value;
	return ahead;
}

/*
 * The first value at the goal or past it that is whole steps away from where the sequence is: nodes whose sequences start differently and have one
 * increment never draw the same number.  The goal itself if there is none within the bounds.
 */
static int64
own_step_at(int64 goal, int64 from, Form_pg_sequence form)
{
	int64		distance;
	int64		beyond;
	int64		step;

	if (form->seqincrement == 1 || form->seqincrement == -1 || pg_sub_s64_overflow(goal, from, &distance))
		return goal;			/* the remainder of the least number by -1 is more than the processor can do */
	beyond = distance % form->seqincrement;
	if (beyond == 0)
		return goal;
	if (pg_add_s64_overflow(goal - beyond, form->seqincrement, &step) || step < form->seqmin || step > form->seqmax)
		return goal;
	return step;
}

/* Where the sequence has to be at least. */
static int64
least_for(int64 value, Form_pg_sequence form)
{
	return sequence_is_interleaved(form) ? interleaving_lowest_position(form, value) : value;
}

/* Another node's value, and the definition here. */
typedef struct Goal
{
	Form_pg_sequence form;
	int64		value;
	bool		goes_ahead;		/* by STEPS_AHEAD, unless it is interleaved */
} Goal;

/*
 * One that was never used starts at its first value, which may be past what is asked for.  As long as it stays so it is not known to be there: it has not
 * handed that value out.
 */
static bool
advance_place(SequencePlace *place, void *context)
{
	const Goal *goal = context;
	Form_pg_sequence form = goal->form;
	int64		least = least_for(goal->value, form);

	if (place->is_called ? sequence_is_at_or_past(place->value, least, form->seqincrement) :
		!sequence_is_at_or_past(goal->value, place->value, form->seqincrement))
		return false;
	if (sequence_is_interleaved(form))
		place->value = Max(place->value, least);
	else
		place->value = own_step_at(goal->goes_ahead ? goal_ahead(least, form) : least, place->value, form);
	place->is_called = true;
	return true;
}

/*
 * Whoever alters the sequence here is not waited for: his own entry may be behind this one, and he waits for its turn.  The next insertion says again how far the sequence is.
 */
static void
advance(TableSequence *entry, int64 value, Form_pg_sequence form)
{
	/* Where several nodes insert, each would skip the others' extra steps and use the sequence up. */
	Goal		goal = {form, value, !interleaving_is_in_force()};
	SequencePlace place;

	if (value < form->seqmin || value > form->seqmax || !ConditionalLockRelationOid(entry->sequence, RowExclusiveLock))
		return;
	place = sequence_place_change(entry->sequence, advance_place, &goal);
	relation_cache_watch(&tables, entry->sequence);
	entry->known_value = place.value;
	entry->is_known = place.is_called && goal.goes_ahead;	/* otherwise a client may set it back */
}

void
sequence_advance(Oid relid, uint16 column, int64 value)
{
	SequencesOfTable *table = sequences_of(relid);

	for (int i = 0; i < table->count; i++)
	{
		TableSequence *entry = &table->sequences[i];
		FormData_pg_sequence definition;
		HeapTuple	tuple;
		Form_pg_sequence form;

		if (entry->column != column)
			continue;

		/*
		 * If other nodes draw the same values, no position may be missed.  Apply can wait for ALTER
		 * SEQUENCE then, because its entry is rejected (transaction/capture/effects/sequence_order.c).
		 */
		if (interleaving_is_in_force() && sequence_definition(entry->sequence, &definition) &&
			!sequence_is_interleaved(&definition))
			LockRelationOid(entry->sequence, RowExclusiveLock);
		tuple = SearchSysCache1(SEQRELID, ObjectIdGetDatum(entry->sequence));
		if (!HeapTupleIsValid(tuple))
			continue;
		form = (Form_pg_sequence) GETSTRUCT(tuple);
		if (!entry->is_known || !sequence_is_at_or_past(entry->known_value, least_for(value, form), form->seqincrement))
			advance(entry, value, form);
		ReleaseSysCache(tuple);
	}
}

/*
 * Writes the query for the highest value in live column $2 of table $1, if that is of an integer type.
 * A value in the upper half of the range is taken for a sentinel: the sequence would be used up.
 */
static const char highest_value_query[] =
	"SELECT format('SELECT max(%1$I) FROM ONLY %2$s WHERE %1$I < %3$s', attname, attrelid::regclass,"
	" least(2::numeric ^ (8 * attlen - 2), $3 / 2)::int8) FROM (SELECT * FROM pg_attribute WHERE attrelid = $1"
	" AND attnum > 0 AND NOT attisdropped ORDER BY attnum OFFSET $2 LIMIT 1) AS a"
	" WHERE atttypid IN ('int2'::regtype, 'int4'::regtype, 'int8'::regtype)";

void
sequences_advance_past_rows(Oid relid)
{
	SequencesOfTable table = *sequences_of(relid);	/* the queries may invalidate the entry */

	for (int i = 0; i < table.count; i++)
	{
		uint16		column = table.sequences[i].column;
		FormData_pg_sequence form;
		const char *query;
		const char *highest;

		if (!sequence_definition(table.sequences[i].sequence, &form) || form.seqincrement < 0 || form.seqcycle)
			continue;
		query = internal_query_value(highest_value_query, 3, (Oid[]) {OIDOID, INT4OID, INT8OID},
									 (Datum[]) {ObjectIdGetDatum(relid), Int32GetDatum(column),
									 Int64GetDatum(form.seqmax)});
		highest = query != NULL ? internal_query_value(query, 0, NULL, NULL) : NULL;
		if (highest != NULL)
			sequence_advance(relid, column, strtoi64(highest, NULL, 10));
	}
}

/* Another node's move, and the definition here. */
typedef struct MoveHere
{
	Form_pg_sequence form;
	const SequenceMove *move;
} MoveHere;

/* Will the sequence give none of the values that one at `other` has given? */
static bool
is_as_far(const SequencePlace *place, const SequencePlace *other, int64 increment)
{
	if (place->value == other->value)
		return place->is_called || !other->is_called;
	return sequence_is_at_or_past(place->value, other->value, increment);
}

static bool
move_place(SequencePlace *place, void *context)
{
	const SequenceMove *move = ((const MoveHere *) context)->move;
	Form_pg_sequence form = ((const MoveHere *) context)->form;
	SequencePlace to = move->to;

	to.value = Max(form->seqmin, Min(form->seqmax, to.value));
	if (move->is_multi_primary && !move->is_exact && to.is_called)
		return advance_place(place, &(Goal) {form, to.value, !interleaving_is_in_force()});
	if (sequence_is_interleaved(form))
		to.value = interleaving_next_value(form, to.value);
	else if (move->is_multi_primary)
		to.value = own_step_at(to.value, place->value, form);
	if (!move->is_exact && is_as_far(place, &to, form->seqincrement))
		return false;
	*place = to;
	return true;
}

void
sequence_move(Oid sequence, const SequenceMove *move)
{
	FormData_pg_sequence definition;

	LockRelationOid(sequence, RowExclusiveLock);
	if (!sequence_definition(sequence, &definition))
		return;
	(void) sequence_place_change(sequence, move_place, &(MoveHere) {&definition, move});
	if (move->is_exact)
		relation_cache_invalidate(&tables, sequence); /* known_value may be too high now */
}

/* ---- equal positions ---- */

/* Users give a sequence another increment to keep the values of the nodes apart, so it keeps its position. */
static bool
can_be_aligned(Oid sequence)
{
	FormData_pg_sequence definition;

	return sequence_definition(sequence, &definition) && definition.seqincrement == 1 &&
		sequence_scope(sequence) != SEQUENCE_REPLICATED;
}

void
sequences_put_places(StringInfo buffer, Oid relid)
{
	SequencesOfTable table = *sequences_of(relid);
	StringInfoData places;
	uint16		count = 0;

	initStringInfo(&places);
	for (int i = 0; i < table.count; i++)
	{
		SequenceState state;

		if (!can_be_aligned(table.sequences[i].sequence) || !sequence_state_read(table.sequences[i].sequence, &state))
			continue;
		pq_sendint16(&places, table.sequences[i].column);
		pq_sendint64(&places, state.place.value);
		pq_sendbyte(&places, state.place.is_called);
		count++;
	}
	pq_sendint16(buffer, count);
	appendBinaryStringInfo(buffer, places.data, places.len);
}

void
sequences_restart_at_places(WriteSetReader *reader, Oid relid)
{
	SequencesOfTable table = *sequences_of(relid);

	for (int count = writeset_read_u16(reader); count > 0; count--)
	{
		uint16		column = writeset_read_u16(reader);
		SequenceMove move = {.to.value = (int64) writeset_read_u64(reader), .is_exact = true};

		move.to.is_called = writeset_read_u8(reader) != 0;
		for (int i = 0; i < table.count; i++)
		{
			Oid			sequence = table.sequences[i].sequence;

			if (table.sequences[i].column != column || !can_be_aligned(sequence))
				continue;
			LockRelationOid(sequence, ShareRowExclusiveLock);	/* as ALTER SEQUENCE ... RESTART */
			ResetSequence(sequence);	/* a new file, so that the move is part of the transaction */
			sequence_move(sequence, &move);
		}
	}
}
