/*
 * marking.c
 *	  Encodes and decodes WRITESET_TABLE_MARK; see the header.  Any process.  Locks: none.
 */
#include "postgres.h"

#include "libpq/pqformat.h"

#include "log/entries/marking.h"

#define OPTION_OVERWRITE 1
#define OPTION_RESUMES 2

void
marking_put(StringInfo buffer, const Marking *marking)
{
	ListCell   *cell;

	pq_sendbyte(buffer, (marking->overwrite ? OPTION_OVERWRITE : 0) | (marking->resumes ? OPTION_RESUMES : 0));
	pq_sendint32(buffer, marking->newest_node);
	pq_sendint32(buffer, list_length(marking->checked_nodes));
	foreach(cell, marking->checked_nodes)
		pq_sendint32(buffer, (uint32) lfirst_int(cell));
	pq_sendint32(buffer, list_length(marking->tables));
	foreach(cell, marking->tables)
	{
		const NewTable *table = lfirst(cell);

		pq_sendint64(buffer, table->table_id);
		writeset_put_text(buffer, table->schema_name);
		writeset_put_text(buffer, table->table_name);
		writeset_put_text(buffer, table->definition);
		pq_sendint64(buffer, table->sum.row_count);
		pq_sendint64(buffer, table->sum.hash.high);
		pq_sendint64(buffer, table->sum.hash.low);
	}
}

NewTable *
new_table_read(WriteSetReader *reader, uint64 table_id)
{
	NewTable   *table = palloc0(sizeof(NewTable));

	table->table_id = table_id;
	table->schema_name = writeset_read_text(reader);
	table->table_name = writeset_read_text(reader);
	table->definition = writeset_read_text(reader);
	if (strlen(table->schema_name) >= NAMEDATALEN || strlen(table->table_name) >= NAMEDATALEN)
		writeset_malformed("name is too long");
	return table;
}

Marking
marking_read(WriteSetReader *reader)
{
	uint8		options = writeset_read_u8(reader);
	uint32		newest_node = writeset_read_u32(reader);
	Marking		marking = {.overwrite = (options & OPTION_OVERWRITE) != 0, .resumes = (options & OPTION_RESUMES) != 0,
	.newest_node = newest_node};

	if ((options & ~(OPTION_OVERWRITE | OPTION_RESUMES)) != 0)
		writeset_malformed("unknown option of a marking");
	for (uint32 count = writeset_read_u32(reader); count > 0; count--)
		marking.checked_nodes = lappend_int(marking.checked_nodes, (int) writeset_read_u32(reader));
	for (uint32 count = writeset_read_u32(reader); count > 0; count--)
	{
		NewTable   *table = new_table_read(reader, writeset_read_u64(reader));

		table->sum.row_count = writeset_read_u64(reader);
		table->sum.hash.high = writeset_read_u64(reader);
		table->sum.hash.low = writeset_read_u64(reader);
		marking.tables = lappend(marking.tables, table);
	}
	return marking;
}
