/*
 * local_effects.c
 *	  Has the WAL flushed for what only it remembers of a transaction.  See the header.
 *
 * Must never flush for a mere INSERT: sequences that feed columns of replicated tables travel with the rows (log/sequences.h), and most transactions draw no other.
 * A transaction that draws from another one still holds its lock, which is how it is found out.
 *
 * Locks: AccessShareLock on pg_sequence while it is listed.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/objectaccess.h"
#include "catalog/pg_class.h"
#include "catalog/pg_sequence.h"
#include "replication/origin.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

#include "capture/local_effects.h"
#include "hooks.h"
#include "log/sequences.h"
#include "shared/own_locks.h"
#include "shared/relcache_callbacks.h"
#include "shared/replicated_tables.h"
#include "shared/wal_flush.h"

/* pg_logical_emit_message(): its symbols have other names in each release. */
#define EMIT_TEXT_MESSAGE 3577
#define EMIT_BINARY_MESSAGE 3578

static bool draws_numbers = false;
static bool sends_messages = false;
static bool moves_sequences = false;

/* Sequences of this database that feed no column of a replicated table. */
static List *free_sequences = NIL;	/* sorted, in TopMemoryContext */
static bool free_sequences_are_listed = false;

/* ---- sequences ---- */

static void
forget_list(Datum argument, int cache_id, uint32 hash)
{
	free_sequences_are_listed = false;
}

static void
forget_list_for_relation(Datum argument, Oid relid)
{
	free_sequences_are_listed = false;
}

static int
compare_cells(const void *a, const void *b)
{
	return list_oid_cmp(a, b);
}

static bool
sorted_list_has(const List *list, Oid relid)
{
	ListCell	key = {.oid_value = relid};

	return list != NIL && bsearch(&key, list->elements, list_length(list), sizeof(ListCell), compare_cells) != NULL;
}

static List *feeding_sequences;	/* while the free ones are listed */

static void
add_feeding_sequences(Oid relid)
{
	feeding_sequences = list_concat(feeding_sequences, sequences_of_table(relid));
}

static void
register_callbacks(void)
{
	static bool are_registered = false;

	if (are_registered)
		return;
	CacheRegisterSyscacheCallback(SEQRELID, forget_list, (Datum) 0);
	relcache_callback_add(forget_list_for_relation);
	are_registered = true;
}

static void
read_free_sequences(void)
{
	Relation	catalog = table_open(SequenceRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	HeapTuple	tuple;
	List	   *listed = NIL;
	MemoryContext old_context;

	feeding_sequences = NIL;
	replicated_tables_visit(add_feeding_sequences);
	list_sort(feeding_sequences, list_oid_cmp);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Oid			relid = ((Form_pg_sequence) GETSTRUCT(tuple))->seqrelid;

		if (!sorted_list_has(feeding_sequences, relid))
			listed = lappend_oid(listed, relid);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	list_sort(listed, list_oid_cmp);
	old_context = MemoryContextSwitchTo(TopMemoryContext);
	list_free(free_sequences);
	free_sequences = NIL;		/* the copy may fail */
	free_sequences = list_copy(listed);
	MemoryContextSwitchTo(old_context);
}

static void
list_free_sequences(void)
{
	register_callbacks();
	free_sequences_are_listed = true;	/* an invalidation meanwhile says otherwise */
	PG_TRY();
	{
		read_free_sequences();
	}
	PG_CATCH();
	{
		free_sequences_are_listed = false;
		PG_RE_THROW();
	}
	PG_END_TRY();
}

static bool holds_free_sequence;	/* while the locks are visited */

static bool
is_free_sequence(Oid relid)
{
	return sorted_list_has(free_sequences, relid);
}

static void
note_free_sequence(Oid relid)
{
	holds_free_sequence = true;
}

/* nextval() and setval() keep their lock to the end of the transaction. */
static bool
has_drawn_from_free_sequence(void)
{
	if (!free_sequences_are_listed)
		list_free_sequences();
	holds_free_sequence = false;
	if (free_sequences != NIL)
		own_locks_visit(RowExclusiveLock, is_free_sequence, note_free_sequence);
	return holds_free_sequence;
}

/* ---- the transaction ---- */

void
local_effects_flush(void)
{
	if (draws_numbers && has_drawn_from_free_sequence())
		wal_flush_all();
}

bool
local_effects_need_flushed_commit(void)
{
	return sends_messages || (replorigin_session_origin != InvalidRepOriginId && replorigin_session_origin != DoNotReplicateId);
}

pg_attribute_hot bool
local_effects_move_sequences(void)
{
	return moves_sequences;
}

pg_attribute_hot void
local_effects_forget(void)
{
	draws_numbers = sends_messages = moves_sequences = false;
}

/* Called each time that an expression with the function is made ready. */
pg_attribute_hot void
local_effects_note_function(Oid function)
{
	if (function < FirstGenbkiObjectId)
		switch (function)
		{
			case F_SETVAL_REGCLASS_INT8:
			case F_SETVAL_REGCLASS_INT8_BOOL:
				moves_sequences = true;
				/* FALLTHROUGH */
			case F_NEXTVAL:
				draws_numbers = true;
				break;
			case EMIT_TEXT_MESSAGE:
			case EMIT_BINARY_MESSAGE:
				sends_messages = true;
				break;
		}
}

void
local_effects_note_change(Oid class_id, Oid object_id)
{
	if (class_id == RelationRelationId && get_rel_relkind(object_id) == RELKIND_SEQUENCE)
		moves_sequences = true;
}
