/*
 * definition_record.c
 *	  Writes and reads the operation WRITESET_DEFINITIONS; see the header.
 */
#include "postgres.h"

#include "libpq/pqformat.h"

#include "schema/definitions/definition_record.h"

void
definition_record_put(StringInfo bytes, const DefinitionRecord *record)
{
	const char *previous = "";
	ListCell   *cell;

	pq_sendbyte(bytes, WRITESET_DEFINITIONS);
	pq_sendint64(bytes, 0);
	pq_sendbyte(bytes, record->follows_script);
	pq_sendint16(bytes, record->origin.major_version);
	pq_sendint32(bytes, list_length(record->names));
	foreach(cell, record->names)
	{
		const DefinitionName *name = lfirst(cell);

		pq_sendint32(bytes, name->catalog);
		writeset_put_text(bytes, name->schema_name);
		writeset_put_text(bytes, name->name);
	}
	pq_sendint32(bytes, list_length(record->origin.lines));
	foreach(cell, record->origin.lines)
	{
		const DefinitionLine *line = lfirst(cell);

		pq_sendbyte(bytes, line->kind);
		pq_sendbyte(bytes, line->is_optional);
		writeset_put_text(bytes, strcmp(line->object, previous) != 0 ? line->object : "");
		writeset_put_text(bytes, line->property);
		writeset_put_text(bytes, line->value);
		previous = line->object;
	}
}

static DefinitionLine *
read_line(WriteSetReader *reader, const List *earlier)
{
	DefinitionLine *line = palloc(sizeof(DefinitionLine));

	line->kind = (DefinitionKind) writeset_read_u8(reader);
	line->is_optional = writeset_read_u8(reader) != 0;
	line->object = writeset_read_text(reader);
	line->property = writeset_read_text(reader);
	line->value = writeset_read_text(reader);
	if (line->object[0] == '\0' && earlier == NIL)
		writeset_malformed("a definition of no object");
	if (line->object[0] == '\0')
		line->object = ((DefinitionLine *) llast(earlier))->object;
	switch (line->kind)
	{
		case DEFINITION_LAYOUT:
		case DEFINITION_GENERAL:
		case DEFINITION_DEFAULT:
		case DEFINITION_QUERY:
		case DEFINITION_ACCESS:
		case DEFINITION_FILL:
		case DEFINITION_DETAIL:
		case DEFINITION_VERSION_DETAIL:
		case DEFINITION_EXPRESSION:
			return line;
	}
	writeset_malformed("unknown kind of definition");
}

void
definition_record_read(WriteSetReader *reader, DefinitionRecord *record)
{
	memset(record, 0, sizeof(DefinitionRecord));
	record->follows_script = writeset_read_u8(reader) != 0;
	record->origin.major_version = writeset_read_u16(reader);
	for (uint32 count = writeset_read_u32(reader); count > 0; count--)
	{
		DefinitionName *name = palloc(sizeof(DefinitionName));

		name->catalog = writeset_read_u32(reader);
		name->schema_name = writeset_read_text(reader);
		name->name = writeset_read_text(reader);
		record->names = lappend(record->names, name);
	}
	for (uint32 count = writeset_read_u32(reader); count > 0; count--)
		record->origin.lines = lappend(record->origin.lines, read_line(reader, record->origin.lines));
}
