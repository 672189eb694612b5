/*
 * fuzz_writesets.c
 *	  Write sets with wrong bytes, read as the apply worker reads them: fuzz_writesets(table, seed, seconds).
 *
 * The write sets are made of the rows of a table.  Bytes are changed by lot, and what comes of it is read to its end or refused by an error; a value that was read is written
 * once more, so that one that is unsound shows.  The same seed gives the same write sets.  Compiled together with the sources that it tries.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "common/pg_prng.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "portability/instr_time.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/resowner.h"
#include "utils/snapmgr.h"

#include "base/catalog/replicated_tables.h"
#include "log/entries/statement_end.h"
#include "log/entries/writeset.h"
#include "log/rows/object_names.h"
#include "log/rows/writeset_row.h"
#include "schema/common/ddl_record.h"
#include "schema/definitions/definition_record.h"

PG_MODULE_MAGIC;
PG_FUNCTION_INFO_V1(fuzz_writesets);

#define LEAST_ROUNDS 5000

static pg_prng_state lots;
static TupleTableSlot *first_row;

static uint64
below(uint64 end)
{
	return end == 0 ? 0 : pg_prng_uint64_range(&lots, 0, end - 1);
}

/* Asked for by what looks whether a new row names objects of this node; that is not tried here. */
const ReplicatedTable *
replicated_table_by_relid(Oid relid)
{
	(void) relid;
	return NULL;
}

/* ---- what is made wrong ---- */

/* An update of every other column to the value that it has; the rest is left out. */
static void
put_updated_row(StringInfo buffer, Relation relation, TupleTableSlot *slot)
{
	TupleTableSlot *old_slot = MakeSingleTupleTableSlot(RelationGetDescr(relation), &TTSOpsVirtual);

	ExecCopySlot(old_slot, slot);
	for (int i = (int) below(2); i < RelationGetDescr(relation)->natts; i += 2)
		old_slot->tts_isnull[i] |= !type_names_objects(TupleDescAttr(RelationGetDescr(relation), i)->atttypid);
	writeset_put_new_row(buffer, relation, slot, old_slot);
	ExecDropSingleTupleTableSlot(old_slot);
}

static void
put_row_operations(StringInfo buffer, Relation relation, TupleTableSlot *slot, uint32 *changes)
{
	static const char operations[] = {WRITESET_INSERT, WRITESET_UPDATE, WRITESET_DELETE};

	for (int i = 0; i < (int) lengthof(operations); i++)
	{
		uint64		table_id = 0;

		appendStringInfoChar(buffer, operations[i]);
		appendBinaryStringInfo(buffer, (char *) &table_id, sizeof(table_id));
		if (operations[i] != WRITESET_INSERT)
			writeset_put_key(buffer, relation, slot);
		if (operations[i] == WRITESET_INSERT)
			writeset_put_new_row(buffer, relation, slot, NULL);
		if (operations[i] == WRITESET_UPDATE)
			put_updated_row(buffer, relation, slot);
		(*changes)++;
	}
}

static void
put_schema_operations(StringInfo buffer)
{
	uint64		emptied = 2;
	DdlTable	table = {3, "public", "made"};
	DdlRecord	statement = {.role = "r", .session_role = "s", .ordinary_roles = list_make1("o"), .settings = list_make2("DateStyle", "ISO"), .statement = "CREATE TABLE made ()",
	.constants = list_make2("c", "1"), .nulls = list_make1("n"), .emptied = list_make1(&emptied), .tables = list_make1(&table), .effects = "+made\n"};
	SchemaRecord schema = {.begins = true, .schema_name = "public", .script = "CREATE TABLE made ();",
	.ordinary_roles = list_make1("o"), .tables = list_make1(&table)};

	ddl_record_put(buffer, &statement);
	schema_record_put(buffer, &schema);
}

static void
make_writeset(StringInfo buffer, Relation relation)
{
	TupleTableSlot *slot = table_slot_create(relation, NULL);
	TableScanDesc scan = table_beginscan_strat(relation, GetActiveSnapshot(), 0, NULL, true, true);
	TableSum	sum = {0};
	uint32		changes = 9;

	initStringInfo(buffer);
	writeset_begin(buffer);
	writeset_put_table_create(buffer, 1, "public", "t", "CREATE TABLE t ()");
	writeset_put_table_activate(buffer, 1, 1);
	writeset_put_truncate(buffer, 1, true);
	writeset_put_skip(buffer, 1);
	writeset_put_table_check(buffer, 1, true);
	writeset_put_check_result(buffer, 1, 1, 0, &sum);
	writeset_put_table_compare(buffer, 1, 1, 2, 3);
	put_schema_operations(buffer);
	while (table_scan_getnextslot(scan, ForwardScanDirection, slot))
	{
		if (TTS_EMPTY(first_row))
			ExecCopySlot(first_row, slot);
		put_row_operations(buffer, relation, slot, &changes);
	}
	writeset_finish(buffer, 1, 0, 0, 0, changes);
	table_endscan(scan);
	ExecDropSingleTupleTableSlot(slot);
}

/* Numbers at the edge of something, in the width of a length, a count or a byte. */
static void
make_wrong(char *bytes, int *length)
{
	static const uint64 edges[] = {0, 1, 2, 0x7F, 0x80, 0xFF, 0x7FFF, 0x8000, 0xFFFF, 0x7FFFFFFF, 0x80000000, 0xFFFFFFFF, UINT64CONST(0x7FFFFFFFFFFFFFFF), PG_UINT64_MAX};
	static const int widths[] = {1, 2, 4, 8};

	for (int i = below(4); i >= 0; i--)
	{
		int			width = widths[below(lengthof(widths))];
		int			at = below(*length - width);
		uint64		number = below(2) ? edges[below(lengthof(edges))] : below(300);

		for (int byte = 0; byte < width; byte++)
			bytes[at + byte] = (char) (number >> (8 * (width - 1 - byte)));
	}
	if (below(10) == 0)
		bytes[below(*length)] = WRITESET_COLUMN_SAME;
	if (below(10) == 0)
		bytes[below(*length)] = below(2) ? WRITESET_COLUMN_COMPRESSED : WRITESET_COLUMN_STORED_XML;
	if (below(10) == 0)
		*length = below(*length);
}

/* ---- as the apply worker reads ---- */

static void
read_texts(WriteSetReader *reader, int count)
{
	while (count-- > 0)
		(void) writeset_read_text(reader);
}

static void
read_numbers(WriteSetReader *reader, const char *widths)
{
	for (; *widths != '\0'; widths++)
		(void) writeset_take(reader, *widths - '0');
}

static void
read_row(WriteSetReader *reader, Relation relation, TupleTableSlot *slot, bool is_key)
{
	StringInfoData again;

	initStringInfo(&again);
	if (is_key)
	{
		writeset_read_key(reader, relation, slot);
		writeset_put_key(&again, relation, slot);
	}
	else
	{
		writeset_read_row(reader, relation, slot);
		writeset_put_row(&again, relation, slot);
	}
}

/* The table's first row stands for the one that the key leads to. */
static void
read_updated_row(WriteSetReader *reader, Relation relation, TupleTableSlot *slot)
{
	int			start = reader->data.cursor;
	StringInfoData again;

	writeset_skip_updated_row(reader);
	reader->data.cursor = start;
	writeset_complete_row(slot, writeset_read_updated_row(reader, relation, slot), first_row);
	initStringInfo(&again);
	writeset_put_row(&again, relation, slot);
}

static void
read_operation(WriteSetReader *reader, WriteSetOperation operation, Relation relation, TupleTableSlot *slot)
{
	DdlRecord	statement;
	SchemaRecord schema;
	DefinitionRecord definitions;
	uint8		flags;

	switch (operation)
	{
		case WRITESET_DDL:
			ddl_record_read(reader, &statement);
			return;
		case WRITESET_DEFINITIONS:
			definition_record_read(reader, &definitions);
			return;
		case WRITESET_SCHEMA:
			schema_record_read(reader, &schema);
			return;
		case WRITESET_UPDATE:
		case WRITESET_DELETE:
			read_row(reader, relation, slot, true);
			if (operation == WRITESET_UPDATE)
				read_updated_row(reader, relation, slot);
			return;
		case WRITESET_INSERT:
			read_row(reader, relation, slot, false);
			return;
		case WRITESET_TABLE_CREATE:
			read_texts(reader, 3);
			return;
		case WRITESET_VIEW_ROWS:
			flags = writeset_read_u8(reader);
			read_texts(reader, 2);
			if ((flags & 5) == 5)	/* the first operation of a concurrent refresh's changes */
			{
				read_numbers(reader, "888");
				for (uint32 count = writeset_read_u32(reader); count > 0; count--)
					read_numbers(reader, "88");
			}
			/* FALLTHROUGH */
		case WRITESET_TABLE_ROWS:
			for (uint32 count = writeset_read_u32(reader); count > 0; count--)
				writeset_skip_row(reader);
			return;
		case WRITESET_TYPE_LABEL:
			read_numbers(reader, "1");
			read_texts(reader, 4);
			return;
		case WRITESET_DATABASE_COMMAND:
			read_numbers(reader, "14");
			read_texts(reader, 1);
			for (uint32 count = writeset_read_u32(reader); count > 0; count--)
				read_texts(reader, 2);
			for (uint32 count = writeset_read_u32(reader); count > 0; count--)
				read_numbers(reader, "4");
			return;
		case WRITESET_STATEMENT_END:
			(void) statement_end_read(reader, 0);
			return;
		case WRITESET_REINDEX:
			read_numbers(reader, "14");
			/* FALLTHROUGH */
		case WRITESET_NOTIFICATION:
		case WRITESET_ANALYZE:
			read_texts(reader, 2);
			return;
		case WRITESET_SUBSCRIPTION:
			read_numbers(reader, "8");
			read_texts(reader, 1);
			return;
		case WRITESET_TABLE_FORGET:
			return;
		case WRITESET_SEQUENCE:
			read_numbers(reader, "28");
			return;
		case WRITESET_CHECK_RESULT:
			read_numbers(reader, "81888");
			return;
		case WRITESET_TABLE_COMPARE:
			read_numbers(reader, "448");
			return;
		case WRITESET_TRUNCATE:
		case WRITESET_TABLE_CHECK:
			read_numbers(reader, "1");
			return;
		default:
			read_numbers(reader, "8");
	}
}

static void
read_writeset(const char *bytes, int length, Relation relation)
{
	TupleTableSlot *slot = MakeSingleTupleTableSlot(RelationGetDescr(relation), &TTSOpsVirtual);
	WriteSetReader reader;
	WriteSetOperation operation;
	uint64		table_id;

	writeset_read_begin(&reader, bytes, length);
	while (writeset_read_operation(&reader, &operation, &table_id))
		read_operation(&reader, operation, relation, slot);
	ExecDropSingleTupleTableSlot(slot);
}

static bool
is_read(const char *bytes, int length, Relation relation, MemoryContext context)
{
	ResourceOwner owner = CurrentResourceOwner;
	MemoryContext caller = CurrentMemoryContext;
	volatile bool result = true;

	BeginInternalSubTransaction(NULL);
	MemoryContextSwitchTo(context);
	PG_TRY();
	{
		read_writeset(bytes, length, relation);
		ReleaseCurrentSubTransaction();
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		FlushErrorState();
		RollbackAndReleaseCurrentSubTransaction();
		result = false;
	}
	PG_END_TRY();
	MemoryContextSwitchTo(caller);
	CurrentResourceOwner = owner;
	MemoryContextReset(context);
	return result;
}

/* An unchanged column has no meaning in an inserted row or in a key. */
static void
check_misplaced_column(WriteSetOperation operation, Relation relation, MemoryContext context)
{
	StringInfoData buffer;
	uint64		table_id = 0;
	int			first_column;

	initStringInfo(&buffer);
	writeset_begin(&buffer);
	appendStringInfoChar(&buffer, (char) operation);
	appendBinaryStringInfo(&buffer, (char *) &table_id, sizeof(table_id));
	first_column = buffer.len + (int) sizeof(uint16);
	if (operation == WRITESET_INSERT)
		writeset_put_row(&buffer, relation, first_row);
	else
		writeset_put_key(&buffer, relation, first_row);

	/* Keep the number of columns, and leave all of them out. */
	buffer.len = first_column;
	for (int i = (uint8) buffer.data[first_column - 2] << 8 | (uint8) buffer.data[first_column - 1]; i > 0; i--)
		appendStringInfoChar(&buffer, WRITESET_COLUMN_SAME);
	writeset_finish(&buffer, 1, 0, 0, 0, 1);
	if (is_read(buffer.data, buffer.len, relation, context))
		elog(ERROR, "operation %c was read with unchanged columns", operation);
}

Datum
fuzz_writesets(PG_FUNCTION_ARGS)
{
	Relation	relation = table_open(PG_GETARG_OID(0), AccessShareLock);
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "a wrong write set", ALLOCSET_DEFAULT_SIZES);
	StringInfoData original;
	char	   *bytes;
	uint64		rounds = 0;
	uint64		read = 0;
	instr_time	begun;
	instr_time	now;

	pg_prng_seed(&lots, PG_GETARG_INT64(1));
	writeset_trust_domains();
	first_row = MakeSingleTupleTableSlot(RelationGetDescr(relation), &TTSOpsVirtual);
	make_writeset(&original, relation);
	check_misplaced_column(WRITESET_INSERT, relation, context);
	check_misplaced_column(WRITESET_DELETE, relation, context);
	if (!is_read(original.data, original.len, relation, context))
		elog(ERROR, "a write set without wrong bytes was refused");
	bytes = palloc(original.len);
	INSTR_TIME_SET_CURRENT(begun);
	do
	{
		int			length = original.len;

		CHECK_FOR_INTERRUPTS();
		memcpy(bytes, original.data, original.len);
		make_wrong(bytes, &length);
		read += is_read(bytes, length, relation, context);
		rounds++;
		INSTR_TIME_SET_CURRENT(now);
		INSTR_TIME_SUBTRACT(now, begun);
	} while (rounds < LEAST_ROUNDS || INSTR_TIME_GET_DOUBLE(now) < PG_GETARG_INT32(2));
	ExecDropSingleTupleTableSlot(first_row);
	table_close(relation, AccessShareLock);
	PG_RETURN_TEXT_P(cstring_to_text(psprintf("%llu %llu", (unsigned long long) rounds, (unsigned long long) read)));
}
