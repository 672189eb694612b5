/*
 * journal_file.c
 *	  The journal as its worker sees it: records are appended, a sync makes them durable, segments are given up.  journal_recovery.c opens it.
 *
 * Process: the consensus worker alone, one Journal at a time.  It must never report something as durable before fdatasync said so, and
 * never lose a buffered record to an error.
 *
 * The life of a record: journal_append encodes it into a batch and fixes its place.  journal_begin_sync gives the batch to the writer, a thread of its own, which
 * puts it into the files and makes it durable (journal_writer.c, journal_disk.c).  What is appended meanwhile is the next batch.  journal_end_sync takes the first
 * one back.  Until the writer runs, at the start of the worker, journal_sync does the same at once.
 *
 * Invariants
 *	 1. durable <= append, and the two batches hold exactly [durable, append).
 *	 2. One sync is under way at most; a batch is written only when the one before it is durable.  So what a crash can do to the files does not depend on who
 *		writes them.
 *	 3. A record says what was durable when its batch was given to the disk (journal.c, invariant 1).
 *
 * Locks: none.
 */
#include "postgres.h"

#include "storage/fd.h"
#include "utils/memutils.h"
#include "utils/wait_event.h"

#include "base/node/former_member.h"
#include "base/util/require.h"
#include "base/util/wait_events.h"
#include "consensus/journal/journal_state.h"

#define BATCH_INITIAL_BYTES (256 * 1024)
#define BATCH_KEPT_BYTES (8 * 1024 * 1024)	/* more memory is given back once it is written */

/* ---- creation ---- */

bool
journal_exists(const char *directory)
{
	int			count;
	uint64	   *numbers = segment_list(directory, &count);

	pfree(numbers);
	return count > 0;
}

void
journal_create(const char *directory, const JournalIdentity *identity)
{
	JournalFormat format = {*identity, segment_crc32c};
	SegmentPreparation preparation = {.fd = -1};
	JournalFailure failure;

	if (journal_exists(directory))
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_FILE),
				 errmsg("directory \"%s\" holds a journal already", directory)));
	/* An acceptor that lost its journal does not know what it promised; it must not begin again under the same name. */
	if (journal_was_there(directory))
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("the journal of this node is missing"),
				 errdetail("Directory \"%s\" holds a chosen log or a log snapshot, but no journal segment.", directory),
				 errhint(REJOIN_HINT)));
	if (segment_prepare(&preparation, directory, &format, 1, JOURNAL_SEGMENT_BYTES, &failure) != SEGMENT_READY)
		segment_report(&failure, ERROR);
}

/* ---- appending ---- */

static void append_entry(Journal *journal, JournalEntry *entry);

void
journal_append_start(Journal *journal)
{
	JournalEntry entry = {.type = JOURNAL_RECORD_START, .slot = journal->start_count};

	append_entry(journal, &entry);
}

void
journal_keep_note(Journal *journal, const uint8 *bytes, uint32 length)
{
	if (length > journal->note_capacity)
	{
		if (journal->note != NULL)
			pfree(journal->note);
		journal->note = MemoryContextAlloc(TopMemoryContext, length);
		journal->note_capacity = length;
	}
	memcpy(journal->note, bytes, length);
	journal->note_length = length;
}

static void
append_note(Journal *journal)
{
	JournalEntry entry = {.type = JOURNAL_RECORD_NOTE, .bytes = journal->note, .length = journal->note_length};

	if (journal->note != NULL)
		append_entry(journal, &entry);
}

void
journal_append_note(Journal *journal, const uint8_t *bytes, uint32_t length)
{
	journal_keep_note(journal, bytes, length);
	append_note(journal);
}

const uint8_t *
journal_note(const Journal *journal, uint32_t *length)
{
	*length = journal->note_length;
	return journal->note;
}

/* Room for that many bytes more, and for two spans more; may raise, and nothing has changed then. */
static void
reserve(JournalBatch *batch, size_t bytes)
{
	if (batch->used + bytes > batch->size)
	{
		size_t		grown = Min(batch->size * 2, batch->size + BATCH_KEPT_BYTES);
		size_t		wanted = Max(Max(grown, BATCH_INITIAL_BYTES), batch->used + bytes);

		if (batch->bytes == NULL)
			batch->bytes = MemoryContextAllocHuge(TopMemoryContext, wanted);
		else
			batch->bytes = repalloc_huge(batch->bytes, wanted);
		batch->size = wanted;
	}
	if (batch->span_count + 2 > batch->span_capacity)
	{
		int			wanted = batch->span_capacity + 16;

		if (batch->spans == NULL)
			batch->spans = MemoryContextAlloc(TopMemoryContext, wanted * sizeof(JournalSpan));
		else
			batch->spans = repalloc(batch->spans, wanted * sizeof(JournalSpan));
		batch->span_capacity = wanted;
	}
}

/* Encodes at the append position, where there is room for it. */
static void
put_entry(Journal *journal, JournalEntry *entry)
{
	JournalBatch *batch = journal->filling;
	JournalSpan *span = batch->span_count > 0 ? &batch->spans[batch->span_count - 1] : NULL;
	size_t		record_bytes;

	if (span == NULL)
		batch->sealed = journal->durable;
	if (span == NULL || span->segment_number != journal->append.segment_number)
	{
		span = &batch->spans[batch->span_count++];
		span->segment_number = journal->append.segment_number;
		span->offset = journal->append.offset;
		span->batch_offset = batch->used;
		span->length = 0;
	}
	entry->durable = batch->sealed;
	record_bytes = journal_encode_entry(&journal->format, journal->append, entry, batch->bytes + batch->used);
	batch->used += record_bytes;
	journal->append.offset += (uint32) record_bytes;
	span->length += record_bytes;
	span->segment_bytes = journal->append_segment_bytes;
}

/* Appends at the place where the record fits, ending the segment if that is not this one; entry->bytes will stand before `append`. */
static void
append_entry(Journal *journal, JournalEntry *entry)
{
	size_t		record_bytes = journal_record_bytes(entry->length);

	reserve(journal->filling, record_bytes + journal_record_bytes(0));
	if (!journal_record_fits(journal->append.offset, record_bytes, journal->append_segment_bytes))
	{
		/* A segment that has no record yet is rather made longer than left empty. */
		if (journal->append.offset != JOURNAL_HEADER_BYTES)
		{
			JournalEntry end = {.type = JOURNAL_RECORD_SEGMENT_END};

			put_entry(journal, &end);
			journal->append.segment_number++;
			journal->append.offset = JOURNAL_HEADER_BYTES;
		}
		journal->append_segment_bytes = journal_segment_bytes_for(record_bytes);
	}
	put_entry(journal, entry);
}

JournalPlace
journal_append(Journal *journal, const PaxosRecord *record)
{
	JournalEntry entry = {
		.type = record->type,
		.slot = record->slot,
		.ballot = record->ballot
	};
	JournalPlace place;

	if (record->value != NULL)
	{
		entry.value_kind = record->value->kind;
		entry.id = record->value->id;
		entry.bytes = record->value->bytes;
		entry.length = record->value->length;
	}
	if (entry.length > JOURNAL_MAX_VALUE_BYTES)
		elog(ERROR, "a value of %u bytes is too long for the journal", entry.length);

	append_entry(journal, &entry);
	place.segment_number = journal->append.segment_number;
	place.offset = journal->append.offset - (uint32) journal_record_bytes(entry.length) + JOURNAL_RECORD_HEADER_BYTES;
	place.length = entry.length;
	place.crc = entry.crc;
	return place;
}

/* ---- syncing ---- */

/* What was appended while the last sync was under way does not know yet that it has ended: invariant 3. */
static void
seal(Journal *journal, JournalBatch *batch)
{
	if (journal_position_compare(batch->sealed, journal->durable) == 0)
		return;
	batch->sealed = journal->durable;
	for (int i = 0; i < batch->span_count; i++)
	{
		const JournalSpan *span = &batch->spans[i];
		JournalPosition position = {span->segment_number, span->offset};

		journal_seal_entries(&journal->format, position, batch->bytes + span->batch_offset, span->length, journal->durable);
	}
}

/* The batch that was filled until now; NULL: nothing was appended. */
static JournalBatch *
close_batch(Journal *journal)
{
	JournalBatch *batch = journal->filling;

	if (batch->used == 0)
		return NULL;
	seal(journal, batch);
	batch->end = journal->append;
	journal->filling = &journal->batches[batch == &journal->batches[0] ? 1 : 0];
	return batch;
}

static void
batch_is_durable(Journal *journal, JournalBatch *batch)
{
	journal->durable = batch->end;
	batch->used = 0;
	batch->span_count = 0;
	batch->gone_first = batch->gone_end = 0;
	if (batch->size > BATCH_KEPT_BYTES)
	{
		pfree(batch->bytes);
		batch->bytes = NULL;
		batch->size = 0;
	}
}

static void
sync_batch(Journal *journal, JournalBatch *batch)
{
	JournalChore chore = disk_chore_of(batch);
	JournalFailure failure = {NULL};

	pgstat_report_wait_start(quorum_wait(WAIT_JOURNAL_SYNC));
	if (!disk_write_batch(&journal->disk, batch, &failure) || !disk_drop_segments(&journal->disk, &chore, &failure))
		segment_report(&failure, ERROR);
	pgstat_report_wait_end();
	batch_is_durable(journal, batch);
}

void
journal_sync(Journal *journal)
{
	JournalBatch *batch;

	Require(journal->writer == NULL);
	batch = close_batch(journal);
	if (batch != NULL)
		sync_batch(journal, batch);
}

/* For such a batch the writer lends its disk. */
static bool
is_little(Journal *journal, const JournalBatch *batch)
{
	return journal_writer_is_idle(journal->writer) && disk_has_little_to_do(&journal->disk, batch);
}

bool
journal_sync_little(Journal *journal)
{
	if (journal->syncing != NULL || journal->filling->used == 0 || !is_little(journal, journal->filling))
		return false;
	sync_batch(journal, close_batch(journal));
	return true;
}

int
journal_start_writer(Journal *journal)
{
	journal->writer = journal_writer_start(&journal->disk);
	return journal_writer_socket(journal->writer);
}

bool
journal_pad_if_empty(Journal *journal)
{
	JournalBatch *batch = journal->filling;
	size_t		length = journal_record_bytes(0);	/* there is always room for a SEGMENT_END */

	Require(journal->syncing == NULL);
	if (batch->used != 0)
		return false;
	reserve(batch, length);
	memset(batch->bytes, 0, length);
	batch->used = length;
	batch->sealed = journal->durable;	/* so that seal() looks for no records */
	batch->spans[batch->span_count++] = (JournalSpan) {
		.segment_number = journal->append.segment_number,
		.segment_bytes = journal->append_segment_bytes,
		.offset = journal->append.offset,
		.length = length
	};
	return true;
}

bool
journal_begin_sync(Journal *journal)
{
	if (journal->syncing != NULL)
		return false;
	journal->syncing = close_batch(journal);
	if (journal->syncing == NULL)
		return false;
	journal->batches_given++;
	journal_writer_give(journal->writer, journal->syncing);
	return true;
}

bool
journal_end_sync(Journal *journal)
{
	if (!journal_writer_take_back(journal->writer))
		return false;
	batch_is_durable(journal, journal->syncing);
	journal->syncing = NULL;
	return true;
}

/* ---- giving up segments ---- */

void
journal_recycle_before(Journal *journal, uint64_t first_segment, PaxosSlot first_slot)
{
	JournalEntry entry = {.type = JOURNAL_RECORD_FIRST_SEGMENT};

	if (first_segment <= journal->first_segment && first_slot <= journal->first_slot)
		return;
	if (first_segment > journal->durable.segment_number)
		elog(ERROR, "segment " UINT64_FORMAT " of the journal is in use", first_segment);
	entry.slot = Max(first_segment, journal->first_segment);
	entry.ballot.round = Max(first_slot, journal->first_slot);

	/* The count of starts and the note may stand in what goes away. */
	journal_append_start(journal);
	append_note(journal);
	append_entry(journal, &entry);
	journal->first_slot = entry.ballot.round;
	if (first_segment <= journal->first_segment)
		return;

	if (journal->filling->gone_end == 0)
		journal->filling->gone_first = journal->first_segment;
	journal->filling->gone_end = first_segment;
	journal->last_recycling = journal->batches_given + 1;
	journal->first_segment = first_segment;
}

bool
journal_has_recycled(Journal *journal)
{
	return journal->last_recycling == 0 || journal_writer_finished_batches(journal->writer) >= journal->last_recycling;
}

static uint64
position_number(JournalPosition position)
{
	return position.segment_number << 32 | position.offset;
}

uint64_t
journal_recovered_position(const Journal *journal)
{
	return position_number(journal->recovered);
}

uint64_t
journal_durable_position(const Journal *journal)
{
	return position_number(journal->durable);
}

PaxosSlot
journal_first_slot(const Journal *journal)
{
	return journal->first_slot;
}

uint64_t
journal_first_segment(const Journal *journal)
{
	return journal->first_segment;
}

uint64_t
journal_append_segment(const Journal *journal)
{
	return journal->append.segment_number;
}

uint64_t
journal_lowest_segment(const char *directory)
{
	int			count;
	uint64	   *numbers = segment_list(directory, &count);
	uint64		lowest = count > 0 ? numbers[0] : 0;

	pfree(numbers);
	return lowest;
}

uint64_t
journal_size_bytes(const Journal *journal)
{
	return journal->writer == NULL ? journal->disk.total_bytes : journal_writer_total_bytes(journal->writer);
}
