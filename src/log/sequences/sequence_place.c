/*
 * sequence_place.c
 *	  Updates a sequence's single row under its page lock; see sequence_place.h.
 *
 * PostgreSQL has no function for this.  Between reading a sequence and calling setval(), a large
 * INSERT could take many values, which would then be handed out again.
 *
 * Must never wait while the page is locked, except for the WAL.
 *
 * Locks: ROW EXCLUSIVE on the sequence until the transaction ends, as nextval() takes, and the page
 * lock.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/relation.h"
#include "access/xact.h"
#include "commands/sequence.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "storage/bufpage.h"
#include "storage/lock.h"
#include "utils/fmgrprotos.h"
#include "utils/rel.h"

#include "base/util/attempt.h"
#include "base/util/compat.h"
#include "base/util/pinned_catalog.h"
#include "log/sequences/sequence_place.h"

static void
write_place(Relation relation, Buffer buffer, ItemId item, const SequencePlace *place)
{
	HeapTupleHeader row = (HeapTupleHeader) PageGetItem(BufferGetPage(buffer), item);
	Form_pg_sequence_data data = (Form_pg_sequence_data) ((char *) row + row->t_hoff);

	if (RelationNeedsWAL(relation))
		(void) GetTopTransactionId();	/* so that the commit flushes the WAL */
	START_CRIT_SECTION();
	data->last_value = place->value;
	data->is_called = place->is_called;
	data->log_cnt = 0;
	MarkBufferDirty(buffer);
	if (RelationNeedsWAL(relation))
		log_sequence_row(relation, buffer, row, ItemIdGetLength(item));
	END_CRIT_SECTION();
}

/* The page must be locked. */
static ItemId
item_of(Oid sequence, Buffer buffer)
{
	if (PageGetMaxOffsetNumber(BufferGetPage(buffer)) < FirstOffsetNumber)
		elog(ERROR, "sequence %u is empty", sequence);
	return PageGetItemId(BufferGetPage(buffer), FirstOffsetNumber);
}

static Form_pg_sequence_data
data_of(Buffer buffer, ItemId item)
{
	HeapTupleHeader row = (HeapTupleHeader) PageGetItem(BufferGetPage(buffer), item);

	return (Form_pg_sequence_data) ((char *) row + row->t_hoff);
}

static SequencePlace
read_place(Buffer buffer, ItemId item)
{
	SequencePlace place = {data_of(buffer, item)->last_value, data_of(buffer, item)->is_called};

	return place;
}

bool
sequence_state_read(Oid sequence, SequenceState *state)
{
	LOCKTAG		tag;
	LOCKMODE	mode;
	Relation	relation;
	Buffer		buffer;
	ItemId		item;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, sequence);
	mode = lock_is_held(&tag, RowExclusiveLock) ? NoLock : AccessShareLock;
	relation = try_relation_open(sequence, mode);
	if (relation == NULL)
		return false;
	if (catalog_is_pinned() && !pinned_file_is_current(sequence))
	{
		bool		exists;

		/* A resync needs the current value, which ALTER SEQUENCE has moved to another file. */
		relation_close(relation, mode);
		catalog_unpin();
		exists = sequence_state_read(sequence, state);
		catalog_pin();
		return exists;
	}
	buffer = ReadBuffer(relation, 0);
	LockBuffer(buffer, BUFFER_LOCK_SHARE);
	item = item_of(sequence, buffer);
	state->place = read_place(buffer, item);
	state->logged_ahead = data_of(buffer, item)->log_cnt;
	state->lsn = RelationNeedsWAL(relation) ? BufferGetLSNAtomic(buffer) : InvalidXLogRecPtr;
	state->file = relation->rd_rel->relfilenode;
	UnlockReleaseBuffer(buffer);
	relation_close(relation, mode);
	return true;
}

SequencePlace
sequence_place_change(Oid sequence, SequenceChange change, void *context)
{
	Relation	relation = relation_open(sequence, RowExclusiveLock);
	Buffer		buffer = ReadBuffer(relation, 0);
	SequencePlace place;
	ItemId		item;

	LockBuffer(buffer, BUFFER_LOCK_EXCLUSIVE);
	item = item_of(sequence, buffer);
	place = read_place(buffer, item);
	if (change(&place, context))
		write_place(relation, buffer, item, &place);
	UnlockReleaseBuffer(buffer);
	relation_close(relation, NoLock);
	return place;
}

static void
call_lastval(void *unused)
{
	LOCAL_FCINFO(call, 0);

	InitFunctionCallInfoData(*call, NULL, 0, InvalidOid, NULL, NULL);
	(void) lastval(call);
}

/* PostgreSQL has no hook for nextval(), but lastval() fails unless it was called. */
bool
sequence_nextval_was_called(void)
{
	return attempt_succeeds(call_lastval, NULL, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE);
}
