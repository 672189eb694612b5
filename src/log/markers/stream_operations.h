/*
 * stream_operations.h
 *	  WRITESET_STREAM: what the writer tells the other nodes, so that they decode its entry as it does.
 *
 * These operations change no table.  A node with quorum.cluster_slots off ignores 'M' and 'T'.
 *
 * After the operation and u64 0 comes a u8 kind, and then:
 *	 'M'  a logical message: u32 length and prefix, u32 length and content
 *	 'T'  a TRUNCATE: u8 flags, u32 count, and for each table its u64 table_id.  A partitioned table
 *		  has none, so it is u64 0, text schema and text name.
 *	 '('  the rows that follow are reloaded, and never decoded (change_filter.h)
 *	 ')'  the end of that
 */
#ifndef QUORUM_STREAM_OPERATIONS_H
#define QUORUM_STREAM_OPERATIONS_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "log/entries/writeset.h"
#include "log/markers/markers.h"

/* Flags of a TRUNCATE. */
#define STREAM_TRUNCATE_RESTARTS_IDENTITY 1
#define STREAM_TRUNCATE_CASCADES 2

/* Each appends one operation.  The tables are replicated or partitioned ones, as Oid. */
extern void stream_put_message(StringInfo buffer, const Marker *message);
extern void stream_put_truncate(StringInfo buffer, const List *relids, uint8 flags);
extern void stream_put_mute(StringInfo buffer, bool is_muted);

/* All earlier rows of the entry must be in the WAL. */
extern void stream_operation_apply(WriteSetReader *reader);

/* Reads past one. */
extern void stream_operation_skip(WriteSetReader *reader);

/* Makes logical decoding show a TRUNCATE here, even while changes are muted.  Empties nothing. */
extern void stream_log_truncate(const List *relids, uint8 flags);

#endif							/* QUORUM_STREAM_OPERATIONS_H */
