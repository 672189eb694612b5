/*
 * repair_file.c
 *	  Corrections of a table, in a file beside the journal; the bytes are described in repair_file.h.
 *
 * Process: a client backend writes, the apply worker reads, one after the other.  Must never give a record out of a file that was
 * not checked to its last byte.
 *
 * Takes no locks: there is one session at a time (check_job.h), and the apply worker reads while that waits.
 */
#include "postgres.h"

#include <unistd.h>

#include "port/pg_crc32c.h"
#include "storage/fd.h"
#include "utils/memutils.h"

#include "base/node/shmem.h"
#include "base/util/compat.h"
#include "base/util/file_bytes.h"
#include "replica/verify/repair_file.h"

#define REPAIR_PATH QUORUM_DIRECTORY "/repair"
#define REPAIR_MAGIC 0x51525046 /* "QRPF" */
#define REPAIR_VERSION 1
#define HEADER_LENGTH 21
#define RECORD_EMPTY 'T'
#define RECORD_DELETE 'D'
#define RECORD_INSERT 'I'
#define RECORD_END 'E'

struct RepairWriter
{
	FILE	   *file;
	pg_crc32c	crc;
};

struct RepairReader
{
	FILE	   *file;
	pg_crc32c	crc;
};

pg_noreturn static void
report_io(const char *what)
{
	ereport(ERROR,
			(errcode_for_file_access(),
			 errmsg("could not %s file \"%s\": %m", what, REPAIR_PATH)));
}

pg_noreturn static void
report_malformed(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_DATA_CORRUPTED),
			 errmsg("file \"%s\" does not hold the corrections that it should", REPAIR_PATH)));
}

/* ---- writer ---- */

static void
put(RepairWriter *writer, const void *bytes, size_t length)
{
	COMP_CRC32C(writer->crc, bytes, length);
	if (fwrite(bytes, 1, length, writer->file) != length)
		report_io("write to");
}

static void
put_number(RepairWriter *writer, Size width, uint64 value)
{
	uint8		bytes[sizeof(uint64)];

	put_uint64(bytes, value);
	put(writer, bytes + sizeof(bytes) - width, width);
}

RepairWriter *
repair_file_create(uint64 table_id, uint64 nonce)
{
	RepairWriter *writer = palloc0(sizeof(RepairWriter));

	writer->file = AllocateFile(REPAIR_PATH, PG_BINARY_W);
	if (writer->file == NULL)
		report_io("create");
	INIT_CRC32C(writer->crc);
	put_number(writer, sizeof(uint32), REPAIR_MAGIC);
	put_number(writer, sizeof(uint8), REPAIR_VERSION);
	put_number(writer, sizeof(uint64), table_id);
	put_number(writer, sizeof(uint64), nonce);
	return writer;
}

void
repair_file_put_empty(RepairWriter *writer)
{
	put_number(writer, sizeof(uint8), RECORD_EMPTY);
}

void
repair_file_put_delete(RepairWriter *writer, ItemPointer tid)
{
	put_number(writer, sizeof(uint8), RECORD_DELETE);
	put_number(writer, sizeof(uint32), ItemPointerGetBlockNumber(tid));
	put_number(writer, sizeof(uint16), ItemPointerGetOffsetNumber(tid));
}

void
repair_file_put_insert(RepairWriter *writer, const char *row, uint32 length)
{
	put_number(writer, sizeof(uint8), RECORD_INSERT);
	put_number(writer, sizeof(uint32), length);
	put(writer, row, length);
}

void
repair_file_finish(RepairWriter *writer)
{
	pg_crc32c	crc;

	put_number(writer, sizeof(uint8), RECORD_END);
	crc = writer->crc;
	FIN_CRC32C(crc);
	put_number(writer, sizeof(uint32), (uint32) crc);
	if (FreeFile(writer->file) != 0)
		report_io("close");
	pfree(writer);
}

/* ---- reader ---- */

static void
take(RepairReader *reader, void *bytes, size_t length)
{
	if (fread(bytes, 1, length, reader->file) != length)
	{
		if (ferror(reader->file))
			report_io("read");
		report_malformed();
	}
	COMP_CRC32C(reader->crc, bytes, length);
}

static uint64
take_number(RepairReader *reader, Size width)
{
	uint8		bytes[sizeof(uint64)] = {0};

	take(reader, bytes + sizeof(bytes) - width, width);
	return get_uint64(bytes);
}

void
repair_file_rewind(RepairReader *reader)
{
	if (fseek(reader->file, HEADER_LENGTH, SEEK_SET) != 0)
		report_io("seek in");
}

static void
take_row(RepairReader *reader, RepairRecord *record)
{
	record->length = take_number(reader, sizeof(uint32));
	if (record->length > MaxAllocSize / 2)
		report_malformed();
	record->row = palloc(record->length + 1);
	take(reader, record->row, record->length);
}

bool
repair_file_next(RepairReader *reader, RepairRecord *record)
{
	BlockNumber block;

	memset(record, 0, sizeof(RepairRecord));
	switch (take_number(reader, sizeof(uint8)))
	{
		case RECORD_EMPTY:
			record->type = REPAIR_EMPTY;
			break;
		case RECORD_DELETE:
			record->type = REPAIR_DELETE;
			block = take_number(reader, sizeof(uint32));
			ItemPointerSet(&record->tid, block, take_number(reader, sizeof(uint16)));
			break;
		case RECORD_INSERT:
			record->type = REPAIR_INSERT;
			take_row(reader, record);
			break;
		case RECORD_END:
			record->type = REPAIR_END;
			break;
		default:
			report_malformed();
	}
	return record->type != REPAIR_END;
}

static void
check_to_the_end(RepairReader *reader)
{
	RepairRecord record;
	pg_crc32c	crc;

	while (repair_file_next(reader, &record))
		if (record.row != NULL)
			pfree(record.row);
	crc = reader->crc;
	FIN_CRC32C(crc);
	if (take_number(reader, sizeof(uint32)) != (uint32) crc)
		report_malformed();
}

RepairReader *
repair_file_open(uint64 table_id, uint64 nonce)
{
	RepairReader *reader = palloc0(sizeof(RepairReader));

	reader->file = AllocateFile(REPAIR_PATH, PG_BINARY_R);
	if (reader->file == NULL)
		report_io("open");
	INIT_CRC32C(reader->crc);
	if (take_number(reader, sizeof(uint32)) != REPAIR_MAGIC || take_number(reader, sizeof(uint8)) != REPAIR_VERSION ||
		take_number(reader, sizeof(uint64)) != table_id || take_number(reader, sizeof(uint64)) != nonce)
		report_malformed();
	check_to_the_end(reader);
	repair_file_rewind(reader);
	return reader;
}

void
repair_file_close(RepairReader *reader)
{
	(void) FreeFile(reader->file);
	(void) unlink(REPAIR_PATH);
	pfree(reader);
}
