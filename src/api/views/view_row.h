/*
 * view_row.h
 *	  Builds a result row column by column, for the functions that implement the views.
 */
#ifndef QUORUM_VIEW_ROW_H
#define QUORUM_VIEW_ROW_H

#include "postgres.h"

#include "fmgr.h"
#include "utils/timestamp.h"

#include "base/node/shmem.h"

#define MAX_COLUMNS 48

typedef struct RowBuilder
{
	int			count;
	Datum		values[MAX_COLUMNS];
	bool		nulls[MAX_COLUMNS];
} RowBuilder;

extern void put(RowBuilder *row, Datum value);
extern void put_null(RowBuilder *row);
extern void put_text(RowBuilder *row, const char *text);	/* NULL or empty gives SQL NULL */

/*
 * Like put_text(), for text from another node or from a process without a database.  Such text may
 * be in another encoding, or truncated within a character.
 */
extern void put_foreign_text(RowBuilder *row, const char *text);
extern void put_uint64(RowBuilder *row, uint64 number);
extern void put_time(RowBuilder *row, TimestampTz time);	/* 0 gives SQL NULL */
extern void put_interval(RowBuilder *row, int64 microseconds);	/* negative gives SQL NULL */

extern Datum row_datum(FunctionCallInfo fcinfo, RowBuilder *row);

extern const char *role_name(NodeRole role);

#endif							/* QUORUM_VIEW_ROW_H */
