/*
 * statement_end.h
 *	  WRITESET_STATEMENT_END, where other nodes run the actions of their local foreign keys.
 *
 * It follows each statement that has added or removed a key of a marked table, or has truncated one.
 * In place of a table ID it has a u64: how many of the latest row operations belong to the statement,
 * with those of the statements that ran within it.  Its body is a u32 count and as many u64 table IDs:
 * the *quiet* tables, whose foreign keys were switched off on the origin.
 */
#ifndef QUORUM_STATEMENT_END_H
#define QUORUM_STATEMENT_END_H

#include "postgres.h"

#include "libpq/pqformat.h"

#include "log/entries/writeset.h"

typedef struct StatementEnd
{
	uint64		row_count;
	uint32		quiet_count;
	uint64	   *quiet_tables;
} StatementEnd;

static inline void
statement_end_put(StringInfo buffer, const StatementEnd *end)
{
	pq_sendbyte(buffer, WRITESET_STATEMENT_END);
	pq_sendint64(buffer, end->row_count);
	pq_sendint32(buffer, end->quiet_count);
	for (uint32 i = 0; i < end->quiet_count; i++)
		pq_sendint64(buffer, end->quiet_tables[i]);
}

/* Reads the body.  quiet_tables is palloc'd, or NULL if there are none. */
static inline StatementEnd
statement_end_read(WriteSetReader *reader, uint64 row_count)
{
	StatementEnd end = {row_count, writeset_read_u32(reader)};

	if (end.quiet_count > (reader->data.len - reader->data.cursor) / sizeof(uint64))
		writeset_malformed("too many tables at the end of a statement");
	if (end.quiet_count > 0)
		end.quiet_tables = palloc(end.quiet_count * sizeof(uint64));
	for (uint32 i = 0; i < end.quiet_count; i++)
		end.quiet_tables[i] = writeset_read_u64(reader);
	return end;
}

#endif							/* QUORUM_STATEMENT_END_H */
