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
#include "access/xlog.h"
#include "catalog/objectaccess.h"
#include "catalog/pg_class.h"
#include "catalog/pg_sequence.h"
#include "miscadmin.h"
#include "replication/origin.h"
#include "storage/lock.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

#include "capture/local_effects.h"
#include "compat.h"
#include "hooks.h"
#include "log/sequences.h"
#include "shared/replicated_tables.h"

/* pg_logical_emit_message(): its symbols have other names in each release. */
#define EMIT_TEXT_MESSAGE 3577
#define EMIT_BINARY_MESSAGE 3578

static bool draws_numbers = false;
static bool sends_messages = false;
static bool moves_sequences = false;

/* Sequences of this database that feed no column of a replicated table. */
static List *free_sequences = NIL;	/* in TopMemoryContext */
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

static List *listed_sequences;	/* while they are listed */

static void
leave_out_sequences(Oid relid)
{
	listed_sequences = list_difference_oid(listed_sequences, sequences_of_table(relid));
}

static void
register_callbacks(void)
{
	static bool are_registered = false;

	if (are_registered)
		return;
	CacheRegisterSyscacheCallback(SEQRELID, forget_list, (Datum) 0);
	CacheRegisterRelcacheCallback(forget_list_for_relation, (Datum) 0);
	are_registered = true;
}

static void
read_free_sequences(void)
{
	Relation	catalog = table_open(SequenceRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	HeapTuple	tuple;
	MemoryContext old_context;

	listed_sequences = NIL;
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		listed_sequences = lappend_oid(listed_sequences, ((Form_pg_sequence) GETSTRUCT(tuple))->seqrelid);
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	replicated_tables_visit(leave_out_sequences);
	old_context = MemoryContextSwitchTo(TopMemoryContext);
	list_free(free_sequences);
	free_sequences = NIL;		/* the copy may fail */
	free_sequences = list_copy(listed_sequences);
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

/* nextval() and setval() keep their lock to the end of the transaction. */
static bool
has_drawn_from_free_sequence(void)
{
	ListCell   *cell;

	if (!free_sequences_are_listed)
		list_free_sequences();
	foreach(cell, free_sequences)
	{
		LOCKTAG		tag;

		SET_LOCKTAG_RELATION(tag, MyDatabaseId, lfirst_oid(cell));
		if (lock_is_held(&tag, RowExclusiveLock))
			return true;
	}
	return false;
}

/* ---- the transaction ---- */

void
local_effects_flush(void)
{
	if (draws_numbers && has_drawn_from_free_sequence())
		XLogFlush(GetXLogInsertRecPtr());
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
