/*
 * stream_operations.c
 *	  Encodes and applies WRITESET_STREAM; see stream_operations.h.
 */
#include "postgres.h"

#include "access/heapam_xlog.h"
#include "access/xact.h"
#include "access/xloginsert.h"
#include "catalog/namespace.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "utils/lsyscache.h"

#include "base/catalog/replicated_tables.h"
#include "base/node/config.h"
#include "base/util/error_names.h"
#include "base/util/relation_name.h"
#include "log/markers/change_filter.h"
#include "log/markers/stream_operations.h"

#define KIND_MESSAGE 'M'
#define KIND_TRUNCATE 'T'
#define KIND_MUTE '('
#define KIND_UNMUTE ')'

/* ---- encoding ---- */

static void
put_head(StringInfo buffer, uint8 kind)
{
	pq_sendbyte(buffer, WRITESET_STREAM);
	pq_sendint64(buffer, 0);
	pq_sendbyte(buffer, kind);
}

static void
put_bytes(StringInfo buffer, const char *bytes, Size length)
{
	pq_sendint32(buffer, (uint32) length);
	appendBinaryStringInfo(buffer, bytes, (int) length);
}

void
stream_put_message(StringInfo buffer, const Marker *message)
{
	put_head(buffer, KIND_MESSAGE);
	put_bytes(buffer, message->prefix, strlen(message->prefix));
	put_bytes(buffer, message->content, message->content_size);
}

void
stream_put_truncate(StringInfo buffer, const List *relids, uint8 flags)
{
	ListCell   *cell;

	put_head(buffer, KIND_TRUNCATE);
	pq_sendbyte(buffer, flags);
	pq_sendint32(buffer, list_length(relids));
	foreach(cell, relids)
	{
		const ReplicatedTable *table = replicated_table_by_relid(lfirst_oid(cell));

		pq_sendint64(buffer, table != NULL ? table->table_id : 0);
		if (table != NULL)
			continue;
		writeset_put_text(buffer, get_namespace_name(get_rel_namespace(lfirst_oid(cell))));
		writeset_put_text(buffer, get_rel_name(lfirst_oid(cell)));
	}
}

void
stream_put_mute(StringInfo buffer, bool is_muted)
{
	put_head(buffer, is_muted ? KIND_MUTE : KIND_UNMUTE);
}

/* ---- applying ---- */

void
stream_log_truncate(const List *relids, uint8 flags)
{
	xl_heap_truncate record = {.dbId = MyDatabaseId, .nrelids = list_length(relids)};
	Oid		   *array;

	if (!quorum_cluster_slots || relids == NIL)
		return;
	if ((flags & STREAM_TRUNCATE_RESTARTS_IDENTITY) != 0)
		record.flags |= XLH_TRUNCATE_RESTART_SEQS;
	if ((flags & STREAM_TRUNCATE_CASCADES) != 0)
		record.flags |= XLH_TRUNCATE_CASCADE;
	array = palloc(record.nrelids * sizeof(Oid));
	for (int i = 0; i < list_length(relids); i++)
		array[i] = list_nth_oid(relids, i);

	/* The record is the server's own, which recovery ignores.  Without an origin it is not muted. */
	(void) GetCurrentTransactionId();
	XLogBeginInsert();
	XLogRegisterData((char *) &record, SizeOfHeapTruncate);
	XLogRegisterData((char *) array, record.nrelids * sizeof(Oid));
	(void) XLogInsert(RM_HEAP_ID, XLOG_HEAP_TRUNCATE);
	pfree(array);
}

static void
read_message(WriteSetReader *reader, bool applies)
{
	/* Not as a text, whose encoding earlier releases check.  The server does not check a prefix's. */
	uint32		length = writeset_read_u32(reader);
	char	   *prefix = pnstrdup(writeset_take(reader, length), length);
	Marker		message = {.kind = MARKER_MESSAGE, .prefix = prefix};

	message.content_size = writeset_read_u32(reader);
	message.content = writeset_take(reader, message.content_size);
	if (applies)
		marker_write(&message);
	pfree(prefix);
}

/* InvalidOid: there is no such table here. */
static Oid
read_table(WriteSetReader *reader)
{
	uint64		table_id = writeset_read_u64(reader);
	const ReplicatedTable *table;
	char	   *schema_name;
	char	   *table_name;

	if (table_id != 0)
	{
		table = replicated_table_by_id(table_id);
		return table != NULL ? table->relid : InvalidOid;
	}
	schema_name = writeset_read_text(reader);
	table_name = writeset_read_text(reader);
	if (strlen(schema_name) >= NAMEDATALEN || strlen(table_name) >= NAMEDATALEN)
		writeset_malformed("name is too long");
	return relation_in_schema(schema_name, table_name);
}

static void
read_truncate(WriteSetReader *reader, bool applies)
{
	uint8		flags = writeset_read_u8(reader);
	List	   *relids = NIL;

	for (uint32 count = writeset_read_u32(reader); count > 0; count--)
	{
		Oid			relid = read_table(reader);

		if (applies && !OidIsValid(relid))
			ereport(ERROR,
					(errcode(ERRCODE_UNDEFINED_TABLE),
					 errmsg("log entry truncates a table that does not exist on this node")));
		relids = lappend_oid(relids, relid);
	}
	if (applies)
		stream_log_truncate(relids, flags);
	list_free(relids);
}

static void
read_operation(WriteSetReader *reader, bool applies)
{
	uint8		kind = writeset_read_u8(reader);

	if (kind == KIND_MESSAGE)
		read_message(reader, applies && quorum_cluster_slots);
	else if (kind == KIND_TRUNCATE)
		read_truncate(reader, applies && quorum_cluster_slots);
	else if (kind != KIND_MUTE && kind != KIND_UNMUTE)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED), errname(ERRNAME_NEEDS_UPDATE),
				 errmsg("malformed write set: unknown operation for logical decoding")));
	else if (applies)
		changes_set_reloading(kind == KIND_MUTE);
}

void
stream_operation_apply(WriteSetReader *reader)
{
	read_operation(reader, true);
}

void
stream_operation_skip(WriteSetReader *reader)
{
	read_operation(reader, false);
}
