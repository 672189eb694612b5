/*
 * change_store.c
 *	  Stores the current transaction's changes in memory or in a temporary file.  See
 *	  change_store.h.  Runs in client backends.
 *
 * Must never return bytes other than those stored.  After a failed write, the state of the file's
 * buffer is unknown, but the transaction can survive by rolling back to a savepoint.  So such a
 * file is never read or written again.
 *
 * Invariants
 *	 1. The runs cover the whole stream, in order and without gaps.
 *	 2. Without a file, `data` is the whole stream.  With one, it holds the change being added.
 *
 * Locks: none.
 */
#include "postgres.h"

#include "commands/tablespace.h"
#include "port/pg_bswap.h"
#include "storage/buffile.h"
#include "utils/memutils.h"
#include "utils/resowner.h"

#include "base/util/require.h"
#include "log/entries/chunk.h"
#include "transaction/capture/rows/change_store.h"

#define INITIAL_RUNS 64

/* A reader needs room for a change and for the chunks in which it begins and ends. */
#define MAX_CHANGE_BYTES (MaxAllocSize - 4 * LOG_ENTRY_MAX_BYTES)

typedef struct ChangeStore
{
	StringInfoData data;
	int			change_begin;	/* offset in data of the change being added */
	ChangeRun  *runs;
	uint32		run_count;
	uint32		run_capacity;
	uint32		change_count;
	BufFile    *file;			/* NULL: none */
	uint64		file_length;
	bool		must_seek;		/* the file's own position is not at file_length */
	bool		is_writing;		/* stays true if the write fails */
} ChangeStore;

typedef struct ChangeReader
{
	const uint32 *order;
	uint32		run;
	uint64		offset;			/* in that run */
} ChangeReader;

static ChangeStore store;
static ChangeReader reader;

void
change_store_begin(void)
{
	MemoryContext old_context = MemoryContextSwitchTo(TopTransactionContext);

	memset(&store, 0, sizeof(store));
	initStringInfo(&store.data);
	MemoryContextSwitchTo(old_context);
}

pg_attribute_hot void
change_store_forget(void)
{
	memset(&store, 0, sizeof(store));	/* the memory is freed with the transaction */
}

/* ---- the file ---- */

static void
check_file(void)
{
	if (store.is_writing)
		ereport(ERROR,
				(errcode(ERRCODE_IO_ERROR),
				 errmsg("temporary file of this transaction's changes is incomplete"),
				 errdetail("An earlier statement of the transaction failed while it wrote to the file."),
				 errhint("Roll the transaction back and retry it.")));
}

static void
seek(uint64 offset)
{
	if (BufFileSeek(store.file, 0, (off_t) offset, SEEK_SET) != 0)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not find offset " UINT64_FORMAT " in the temporary file of this "
						"transaction's changes", offset)));
}

static void
write_data(void)
{
	check_file();
	store.is_writing = true;
	if (store.must_seek)
		seek(store.file_length);
	store.must_seek = false;
	BufFileWrite(store.file, store.data.data, store.data.len);
	store.is_writing = false;
	store.file_length += store.data.len;
	resetStringInfo(&store.data);
}

/* The file must belong to the top transaction, not to the current statement or savepoint. */
void
change_store_move_to_file(void)
{
	ResourceOwner old_owner = CurrentResourceOwner;
	MemoryContext old_context;

	if (store.file != NULL)
		return;
	old_context = MemoryContextSwitchTo(TopTransactionContext);
	CurrentResourceOwner = TopTransactionResourceOwner;
	PG_TRY();
	{
		PrepareTempTablespaces();
		store.file = BufFileCreateTemp(false);
	}
	PG_FINALLY();
	{
		CurrentResourceOwner = old_owner;
	}
	PG_END_TRY();
	MemoryContextSwitchTo(old_context);
	write_data();
}

bool
change_store_is_in_file(void)
{
	return store.file != NULL;
}

pg_attribute_hot void
change_store_close_file(void)
{
	if (store.file != NULL)
		BufFileClose(store.file);
	store.file = NULL;
}

/* ---- adding changes ---- */

StringInfo
change_store_begin_change(void)
{
	if (store.file != NULL)
		resetStringInfo(&store.data);	/* discard what a failed statement left */
	store.change_begin = store.data.len;
	appendStringInfoSpaces(&store.data, sizeof(uint32));
	return &store.data;
}

/* Starts a run at the change that is being added. */
static ChangeRun *
add_run(uint32 places_before)
{
	ChangeRun  *run;

	if (store.runs == NULL)
	{
		store.run_capacity = INITIAL_RUNS;
		store.runs = MemoryContextAlloc(TopTransactionContext, INITIAL_RUNS * sizeof(ChangeRun));
	}
	else if (store.run_count == store.run_capacity)
	{
		store.run_capacity *= 2;
		store.runs = repalloc_huge(store.runs, (Size) store.run_capacity * sizeof(ChangeRun));
	}
	run = &store.runs[store.run_count++];
	run->offset = store.file != NULL ? store.file_length : (uint64) store.change_begin;
	run->length = 0;
	run->places_before = places_before;
	run->goes_before = CHANGE_RUN_STAYS;
	run->is_closed = false;
	return run;
}

void
change_store_end_change(uint32 places_before, bool joins)
{
	uint32		length = store.data.len - store.change_begin - sizeof(uint32);
	uint32		prefix = pg_hton32(length);
	ChangeRun  *run = store.run_count > 0 ? &store.runs[store.run_count - 1] : NULL;

	if (length > MAX_CHANGE_BYTES)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("a row is too large to be replicated"),
				 errdetail("The encoded row has %u bytes, and the maximum is %zu.", length, (Size) MAX_CHANGE_BYTES)));
	memcpy(store.data.data + store.change_begin, &prefix, sizeof(prefix));
	if (!joins || run == NULL || run->is_closed)
	{
		run = add_run(places_before);
		run->is_closed = !joins;
	}

	/* Invariant 1: what a failed change left in the stream was discarded with its savepoint. */
	Require(run->offset + run->length == (store.file != NULL ? store.file_length : (uint64) store.change_begin));
	Require(run->offset == (run == store.runs ? 0 : run[-1].offset + run[-1].length));
	run->length += sizeof(uint32) + length;
	store.change_count++;
	if (store.file != NULL)
		write_data();
}

/* ---- savepoints ---- */

ChangePlace
change_store_place(void)
{
	ChangePlace place = {store.run_count, store.change_count, change_store_length()};

	if (store.run_count > 0)
		store.runs[store.run_count - 1].is_closed = true;
	return place;
}

void
change_store_go_back(const ChangePlace *place)
{
	/* change_store_place() closed the last run, so whole runs are discarded. */
	Assert(place->run_count <= store.run_count);
	Assert(place->run_count == 0 ||
		   store.runs[place->run_count - 1].offset + store.runs[place->run_count - 1].length == place->length);
	store.run_count = place->run_count;
	store.change_count = place->change_count;
	if (store.file == NULL)
		store.data.len = (int) place->length;
	else
	{
		store.file_length = place->length;
		store.must_seek = true; /* seek later: no file access during an abort */
	}
}

/* ---- accessors ---- */

pg_attribute_hot uint32
change_store_run_count(void)
{
	return store.run_count;
}

ChangeRun *
change_store_run(uint32 number)
{
	Assert(number < store.run_count);
	return &store.runs[number];
}

uint64
change_store_length(void)
{
	return store.file != NULL ? store.file_length : (uint64) store.data.len;
}

/* ---- reading changes ---- */

uint32
change_store_put_all(StringInfo payload, const uint32 *order)
{
	Assert(store.file == NULL);
	for (uint32 i = 0; i < store.run_count; i++)
	{
		const ChangeRun *run = &store.runs[order != NULL ? order[i] : i];
		const char *change = store.data.data + run->offset;
		const char *end = change + run->length;

		Require(run->offset + run->length <= (uint64) store.data.len);
		while (change < end)
		{
			uint32		length;

			memcpy(&length, change, sizeof(length));
			length = pg_ntoh32(length);
			appendBinaryStringInfo(payload, change + sizeof(length), (int) length);
			change += sizeof(length) + length;
		}
	}
	return store.change_count;
}

void
change_store_read_begin(const uint32 *order)
{
	memset(&reader, 0, sizeof(reader));
	reader.order = order;
}

bool
change_store_read_on(const uint32 *order)
{
	Assert(reader.order == NULL && reader.run < store.run_count);
	for (uint32 i = 0; order != NULL && i <= reader.run; i++)
		if (order[i] != i)
			return false;
	reader.order = order;
	return true;
}

static void
read_part(char *buffer, uint64 offset, Size size)
{
	if (store.file == NULL)
	{
		memcpy(buffer, store.data.data + offset, size);
		return;
	}
	check_file();
	store.must_seek = store.is_writing = true;	/* a seek writes out the buffer */
	seek(offset);
	store.is_writing = false;
	if (BufFileRead(store.file, buffer, size) != size)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not read the temporary file of this transaction's changes at "
						"offset " UINT64_FORMAT, offset)));
}

Size
change_store_read(char *buffer, Size size)
{
	Size		done = 0;

	while (done < size && reader.run < store.run_count)
	{
		const ChangeRun *run = &store.runs[reader.order != NULL ? reader.order[reader.run] : reader.run];
		Size		part = (Size) Min((uint64) (size - done), run->length - reader.offset);

		read_part(buffer + done, run->offset + reader.offset, part);
		done += part;
		reader.offset += part;
		if (reader.offset == run->length)
		{
			reader.run++;
			reader.offset = 0;
		}
	}
	return done;
}
