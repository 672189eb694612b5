/*
 * sequences.c
 *	  Sequences that feed columns of replicated tables: identity columns and defaults with nextval().
 *
 * Sequences are not transactional, and each node has its own.  A write set that inserts into a table says how far the sequences of its
 * columns are on the node that proposes it; who applies it moves its own ones as far at least, or nearly so where each has numbers of its own (number_shares.h).  So a new
 * leader hands out values that are not in the tables yet, and so does a node whose crash lost the last steps of a sequence.
 *
 * Process: client backend (writer), apply worker (reader).  Must never move a sequence back, nor fail over one that is missing or smaller
 * here: a sequence is no part of what the nodes agree on.
 *
 * Locks: ROW EXCLUSIVE on the sequence, as nextval() takes.  ACCESS SHARE on a table while its sequences are looked up: who asks for those of all tables must not hold them all.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/relation.h"
#include "access/table.h"
#include "catalog/dependency.h"
#include "catalog/indexing.h"
#include "catalog/pg_attrdef.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_sequence.h"
#include "common/int.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "utils/acl.h"
#include "utils/fmgroids.h"
#include "utils/fmgrprotos.h"
#include "utils/hsearch.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "compat.h"
#include "log/number_shares.h"
#include "log/sequence_place.h"
#include "log/sequences.h"
#include "log/writeset.h"
#include "shared/relcache_callbacks.h"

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
	Oid			relid;			/* hash key */
	bool		valid;
	int			count;
	TableSequence sequences[MAX_SEQUENCES_PER_TABLE];
} SequencesOfTable;

static HTAB *tables = NULL;

/* ---- which sequences ---- */

/* The sequence that the default expression of a column refers to, or InvalidOid. */
static Oid
sequence_of_default(Oid relid, AttrNumber attribute)
{
	Relation	depend = table_open(DependRelationId, AccessShareLock);
	Oid			sequence = InvalidOid;
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&keys[0], Anum_pg_depend_classid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(AttrDefaultRelationId));
	ScanKeyInit(&keys[1], Anum_pg_depend_objid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(GetAttrDefaultOid(relid, attribute)));
	scan = systable_beginscan(depend, DependDependerIndexId, true, NULL, 2, keys);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_depend form = (Form_pg_depend) GETSTRUCT(tuple);

		if (form->refclassid == RelationRelationId && get_rel_relkind(form->refobjid) == RELKIND_SEQUENCE)
			sequence = form->refobjid;
	}
	systable_endscan(scan);
	table_close(depend, AccessShareLock);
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
	Relation	relation = try_relation_open(table->relid, AccessShareLock);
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
invalidate_tables(Datum argument, Oid relid)
{
	HASH_SEQ_STATUS scan;
	SequencesOfTable *table;

	hash_seq_init(&scan, tables);
	while ((table = hash_seq_search(&scan)) != NULL)
	{
		if (relid == InvalidOid || table->relid == relid)
			table->valid = false;
		for (int i = 0; i < table->count; i++)
			if (table->sequences[i].sequence == relid)
				table->sequences[i].is_known = false;	/* TRUNCATE may have started it again */
	}
}

static void
create_cache(void)
{
	HASHCTL		control;

	control.keysize = sizeof(Oid);
	control.entrysize = sizeof(SequencesOfTable);
	control.hcxt = CacheMemoryContext;
	tables = hash_create("pg_quorum sequences of tables", 32, &control, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
	relcache_callback_add(invalidate_tables);
}

static SequencesOfTable *
sequences_of(Oid relid)
{
	static SequencesOfTable *latest = NULL;	/* asked for last, and most likely the next time; no entry is ever removed */
	SequencesOfTable *table;
	bool		found = true;

	if (tables == NULL)
		create_cache();
	if (latest == NULL || latest->relid != relid)
		latest = hash_search(tables, &relid, HASH_ENTER, &found);
	table = latest;
	if (!found)
	{
		table->valid = false;
		table->count = 0;		/* an invalidation may come before its sequences are found */
	}
	if (!table->valid)
	{
		find_sequences(table);
		table->valid = true;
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

/* ---- their values ---- */

/* False, and the value as it was: never used, or gone.  An identity column's user needs no privilege for its sequence, so this asks as the superuser. */
bool
sequence_last_value(Oid sequence, int64 *value)
{
	LOCAL_FCINFO(call, 1);
	Oid			saved_user;
	int			saved_security_context;
	Datum		result;

	if (!SearchSysCacheExists1(SEQRELID, ObjectIdGetDatum(sequence)))
		return false;
	GetUserIdAndSecContext(&saved_user, &saved_security_context);
	SetUserIdAndSecContext(BOOTSTRAP_SUPERUSERID, saved_security_context | SECURITY_LOCAL_USERID_CHANGE);
	InitFunctionCallInfoData(*call, NULL, 1, InvalidOid, NULL, NULL);
	call->args[0].value = ObjectIdGetDatum(sequence);
	call->args[0].isnull = false;
	result = pg_sequence_last_value(call);
	SetUserIdAndSecContext(saved_user, saved_security_context);
	if (!call->isnull)
		*value = DatumGetInt64(result);
	return !call->isnull;
}

static void
put_value(StringInfo buffer, uint64 table_id, uint16 column, int64 value)
{
	pq_sendbyte(buffer, WRITESET_SEQUENCE);
	pq_sendint64(buffer, table_id);
	pq_sendint16(buffer, column);
	pq_sendint64(buffer, value);
}

uint32
sequences_put(StringInfo buffer, uint64 table_id, Oid relid, bool has_all_rows)
{
	SequencesOfTable *table = sequences_of(relid);
	uint32		count = 0;

	for (int i = 0; i < table->count; i++)
	{
		int64		value;

		if (!sequence_last_value(table->sequences[i].sequence, &value))
			continue;
		value = number_share_keep(table->sequences[i].sequence, value);
		if (has_all_rows)
			value = number_share_beyond_all(table->sequences[i].sequence, value);
		put_value(buffer, table_id, table->sequences[i].column, value);
		count++;
	}
	return count;
}

bool
sequence_is_moved_here(Oid sequence)
{
	LOCKTAG		tag;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, sequence);
	return lock_is_held(&tag, RowExclusiveLock) || lock_is_held(&tag, ShareRowExclusiveLock);
}

void
sequences_tell_moved(Oid relid, uint64 table_id, void (*tell) (const char *operation, Size length))
{
	SequencesOfTable *table = sequences_of(relid);
	StringInfoData operation;
	int64		value;

	initStringInfo(&operation);
	for (int i = 0; i < table->count; i++)
	{
		if (!sequence_is_moved_here(table->sequences[i].sequence) || !sequence_last_value(table->sequences[i].sequence, &value))
			continue;
		resetStringInfo(&operation);
		put_value(&operation, table_id, table->sequences[i].column, number_share_beyond_all(table->sequences[i].sequence, value));
		tell(operation.data, operation.len);
	}
	pfree(operation.data);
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
		pq_sendint64(buffer, number_share_beyond_all(table->sequences[i].sequence, value));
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
	return number_share_is_part(form) ? number_share_least(form, value) : value;
}

/* Another node's value, and the definition here. */
typedef struct Goal
{
	Form_pg_sequence form;
	int64		value;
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

	if (sequence_is_at_or_past(place->value, least_for(goal->value, form), form->seqincrement) && (place->is_called || place->value != goal->value))
		return false;
	place->value = number_share_is_part(form) ? number_share_next(form, goal->value) : own_step_at(goal_ahead(goal->value, form), place->value, form);
	place->is_called = true;
	return true;
}

/*
 * Whoever alters the sequence here is not waited for: his own entry may be behind this one, and he waits for its turn.  The next insertion says again how far the sequence is.
 */
static void
advance(TableSequence *entry, int64 value, Form_pg_sequence form)
{
	Goal		goal = {form, value};
	SequencePlace place;

	if (value < form->seqmin || value > form->seqmax || !ConditionalLockRelationOid(entry->sequence, RowExclusiveLock))
		return;
	place = sequence_place_change(entry->sequence, advance_place, &goal);
	entry->known_value = place.value;
	entry->is_known = place.is_called;
}

void
sequence_advance(Oid relid, uint16 column, int64 value)
{
	SequencesOfTable *table = sequences_of(relid);

	for (int i = 0; i < table->count; i++)
	{
		TableSequence *entry = &table->sequences[i];
		HeapTuple	tuple;
		Form_pg_sequence form;

		if (entry->column != column)
			continue;
		tuple = SearchSysCache1(SEQRELID, ObjectIdGetDatum(entry->sequence));
		if (!HeapTupleIsValid(tuple))
			continue;
		form = (Form_pg_sequence) GETSTRUCT(tuple);
		if (!entry->is_known || !sequence_is_at_or_past(entry->known_value, least_for(value, form), form->seqincrement))
			advance(entry, value, form);
		ReleaseSysCache(tuple);
	}
}

static bool
move_place(SequencePlace *place, void *context)
{
	const Goal *goal = context;

	if (place->is_called && sequence_is_at_or_past(place->value, goal->value, goal->form->seqincrement))
		return false;
	place->value = Max(goal->form->seqmin, Min(goal->form->seqmax, goal->value));
	place->is_called = true;
	return true;
}

void
sequence_move_to(Oid sequence, const char *owner, int64 value)
{
	HeapTuple	tuple = SearchSysCache1(SEQRELID, ObjectIdGetDatum(sequence));
	Goal		goal;

	if (!HeapTupleIsValid(tuple))
		return;
	goal.form = (Form_pg_sequence) GETSTRUCT(tuple);
	goal.value = number_share_is_part(goal.form) ? number_share_next(goal.form, value) : value;
	if (owns_table(get_role_oid(owner, true), sequence))
		(void) sequence_place_change(sequence, move_place, &goal);
	ReleaseSysCache(tuple);
}
