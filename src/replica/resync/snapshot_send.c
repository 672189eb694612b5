/*
 * snapshot_send.c
 *	  The donor's half of a copy: CALL quorum.send_tables(…) sends all replicated tables as its snapshot sees them, with their rows, or without: then
 *	  the client asks for these by quorum.send_rows() (snapshot_send_rows.c).
 *
 * Runs in an ordinary backend, whose client is the apply worker of another member, with the rights of quorum_peer: tables are read beneath
 * privileges and row-level security, because a copy that leaves rows out would be none.
 * It never writes, and keeps neither DDL nor this node's apply worker waiting.
 *
 * Invariants
 *	 1. Everything is read under the snapshot of one REPEATABLE READ transaction, and its index is that snapshot's (position.h).
 *	 2. So are the catalogs (base/util/pinned_catalog.h).  TRUNCATE, a rewrite and DROP are not MVCC-safe, so the old files
 *		are kept (base/util/kept_files.h).  One that has gone all the same is an error, and the client begins again.
 *	 3. A client that takes nothing for STALL_TIMEOUT_MS loses its connection: its snapshot would keep dead rows here for ever.
 *
 * Locks: ACCESS SHARE on one table at a time, never while we wait for the client.
 */
#include "postgres.h"

/* libpq.h would ask for gssapi.h, which the server's headers do not bring along.  No field of Port is touched here. */
#undef ENABLE_GSS

#include "access/xact.h"
#include "catalog/pg_type.h"
#include "fmgr.h"
#include "libpq/libpq.h"
#include "libpq/pqformat.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "port/pg_bswap.h"
#include "port/pg_crc32c.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "utils/builtins.h"
#include "utils/fmgrprotos.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "base/catalog/instance.h"
#include "base/catalog/replicated_schemas.h"
#include "base/catalog/replicated_tables.h"
#include "base/catalog/unfinished_copy.h"
#include "base/node/member_config.h"
#include "base/node/shmem.h"
#include "base/util/compat.h"
#include "base/util/internal_query.h"
#include "base/util/pinned_catalog.h"
#include "base/util/run_sql.h"
#include "base/util/wait.h"
#include "base/util/wait_events.h"
#include "ipc/proposals/leader_term.h"
#include "ipc/proposals/proposal_queue.h"
#include "ipc/proposals/turn.h"
#include "log/entries/writeset.h"
#include "log/sequences/named_sequences.h"
#include "log/sequences/sequences.h"
#include "replica/resync/snapshot_send_instance.h"
#include "replica/resync/snapshot_send_internal.h"
#include "tables/definitions/table_rules.h"
#include "transaction/capture/effects/xid_floor.h"

#define STALL_TIMEOUT_MS 60000
#define PROGRESS_INTERVAL_MS 5000	/* far less than what the client waits for a message */

PG_FUNCTION_INFO_V1(quorum_send_tables);

typedef struct SentTable
{
	uint64		table_id;
	Oid			relid;
	char		state;
	uint32		origin_node;
	uint64		activated_index;
	uint64		row_count;
	List	   *referenced;		/* SentTable, by its foreign keys */
	List	   *owners;			/* SentTable, of the sequences that its defaults use */
	bool		is_listed;		/* in the order in which they are sent */
} SentTable;

typedef struct Sender
{
	uint64		cluster_id;
	uint32		own_node_id;
	uint64		index;
	SentTable  *tables;
	int			table_count;
	SentTable **order;
	FrameStream stream;
} Sender;

/* ---- the connection ---- */

void
send_stream_begin(FrameStream *stream)
{
	StringInfoData message;

	*stream = (FrameStream) {.progress_due = deadline_in_ms(PROGRESS_INTERVAL_MS)};
	stream->frame_context = AllocSetContextCreate(CurrentMemoryContext, "quorum snapshot frame", ALLOCSET_DEFAULT_SIZES);
	pq_beginmessage(&message, 'H');
	pq_sendbyte(&message, 1);	/* binary */
	pq_sendint16(&message, 0);	/* frames have no columns */
	pq_endmessage(&message);
}

static void
wait_until_sent(void)
{
	Deadline	deadline = deadline_in_ms(STALL_TIMEOUT_MS);

	for (;;)
	{
		WaitEvent	event;

		if (pq_flush_if_writable() != 0)
			ereport(FATAL,
					(errcode(ERRCODE_CONNECTION_FAILURE),
					 errmsg("lost the connection to the node that copies the tables")));
		if (!pq_is_send_pending())
			return;
		if (deadline_has_passed(deadline))
			ereport(FATAL,
					(errcode(ERRCODE_CONNECTION_FAILURE),
					 errmsg("the node that copies the tables has read nothing for %d seconds", STALL_TIMEOUT_MS / 1000)));
		ModifyWaitEvent(FeBeWaitSet, FeBeWaitSetSocketPos, WL_SOCKET_WRITEABLE, NULL);
		if (WaitEventSetWait(FeBeWaitSet, 1000, &event, 1, quorum_wait(WAIT_TABLE_COPY)) == 1 && (event.events & WL_POSTMASTER_DEATH))
			proc_exit(1);
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
	}
}

void
send_stream_end(void)
{
	pinned_catalog_check_files();
	pq_putemptymessage('c');
}

void
send_frame_begin(StringInfo frame, SnapshotFrameKind kind)
{
	initStringInfo(frame);
	pq_sendbyte(frame, kind);
}

static void
transmit(FrameStream *stream, StringInfo frame)
{
	pg_crc32c	crc;

	send_scan_unlock(stream);
	INIT_CRC32C(crc);
	COMP_CRC32C(crc, frame->data, frame->len);
	FIN_CRC32C(crc);
	pq_sendint32(frame, crc);
	pq_putmessage_noblock('d', frame->data, frame->len);
	pfree(frame->data);
	stream->frames++;
	wait_until_sent();
	stream->progress_due = deadline_in_ms(PROGRESS_INTERVAL_MS);
	CHECK_FOR_INTERRUPTS();
}

void
send_progress(FrameStream *stream)
{
	StringInfoData frame;

	if (!deadline_has_passed(stream->progress_due))
		return;
	send_frame_begin(&frame, SNAPSHOT_FRAME_PROGRESS);
	pq_sendint64(&frame, stream->rows_seen);
	transmit(stream, &frame);
}

void
send_frame(FrameStream *stream, StringInfo frame)
{
	if (stream->spool == NULL)
	{
		transmit(stream, frame);
		return;
	}
	BufFileWrite(stream->spool, &frame->len, sizeof(frame->len));
	BufFileWrite(stream->spool, frame->data, frame->len);
	pfree(frame->data);
}

void
send_spool(FrameStream *stream)
{
	bool		is_readable = BufFileSeek(stream->spool, 0, 0, SEEK_SET) == 0;
	int			length;

	while (is_readable && BufFileRead(stream->spool, &length, sizeof(length)) == sizeof(length))
	{
		StringInfoData frame;

		initStringInfo(&frame);
		enlargeStringInfo(&frame, length);
		frame.len = (int) BufFileRead(stream->spool, frame.data, length);
		is_readable = frame.len == length;
		if (is_readable)
			transmit(stream, &frame);
	}
	if (!is_readable)
		ereport(ERROR,
				(errcode(ERRCODE_IO_ERROR),
				 errmsg("could not read rows back from a temporary file")));
	BufFileClose(stream->spool);
	stream->spool = NULL;
}

/* ---- what is sent ---- */

static void
read_table_row(SentTable *table, const SqlResult *rows, int row)
{
	table->table_id = sql_number(rows, row, 0);
	table->relid = (Oid) sql_number(rows, row, 1);
	table->state = sql_text(rows, row, 2)[0];
	table->origin_node = (uint32) sql_number(rows, row, 3);
	table->activated_index = sql_number(rows, row, 4);
	table->row_count = sql_text(rows, row, 5) != NULL ? sql_number(rows, row, 5) : PG_UINT64_MAX;
}

/* What the snapshot says of the tables. */
static void
list_tables(Sender *sender)
{
	SqlResult	rows = sql_execute("SELECT r.table_id, r.relation::oid, r.state, r.origin_node,"
								   " r.activated_index, r.row_count"
								   " FROM quorum.replicated_table AS r"
								   " ORDER BY r.table_id",
								   (SqlOptions) {.flags = SQL_AS_SUPERUSER | SQL_READ_ONLY});

	sender->table_count = (int) rows.row_count;
	sender->tables = palloc0(sizeof(SentTable) * Max(sender->table_count, 1));
	for (int i = 0; i < sender->table_count; i++)
		read_table_row(&sender->tables[i], &rows, i);
	sql_result_free(&rows);
}

static void
check_table(const Sender *sender, const SentTable *table)
{
	const ReplicatedTable *known = replicated_table_by_id(table->table_id);

	if (known != NULL && known->quarantined_index != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node's copy of table \"%s\" is known to differ from that of a majority", get_rel_name(table->relid)),
				 errhint("Use another node as the donor until quorum.repair() has been called on this one. "
						 "The majority can be wrong, so review quorum.diverging_keys() first.")));
	if (table->state == REPLICATED_TABLE_COPYING && table->origin_node == sender->own_node_id)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table \"%s\" is being replicated from this node just now", get_rel_name(table->relid)),
				 errdetail("This node cannot tell which of the table's rows are in the log at that index."),
				 errhint("Retry after quorum.replicate() has finished. If it was interrupted, call it again.")));
}

static SentTable *
find_table(const Sender *sender, Oid relid)
{
	for (int i = 0; i < sender->table_count; i++)
		if (sender->tables[i].relid == relid)
			return &sender->tables[i];
	return NULL;
}

static const char references_query[] =
	"SELECT conrelid, confrelid, 'key' FROM pg_catalog.pg_constraint WHERE contype = 'f' AND conrelid <> confrelid"
	" UNION ALL SELECT adrelid, owner.refobjid, 'sequence' FROM pg_catalog.pg_attrdef AS a"
	" JOIN pg_catalog.pg_depend AS use ON (use.classid, use.objid) = (a.tableoid, a.oid)"
	" JOIN pg_catalog.pg_sequence ON seqrelid = use.refobjid AND use.refclassid = 'pg_catalog.pg_class'::pg_catalog.regclass"
	" JOIN pg_catalog.pg_depend AS owner ON (owner.classid, owner.objid, owner.refclassid) = (use.refclassid, seqrelid, use.refclassid)"
	" WHERE owner.refobjid <> adrelid";

static void
find_references(const Sender *sender)
{
	List	   *values = internal_query_texts(references_query, 0, NULL, NULL);

	for (int i = 0; i < list_length(values); i += 3)
	{
		SentTable  *table = find_table(sender, atooid(list_nth(values, i)));
		SentTable  *other = find_table(sender, atooid(list_nth(values, i + 1)));

		if (table != NULL && other != NULL && strcmp(list_nth(values, i + 2), "key") == 0)
			table->referenced = lappend(table->referenced, other);
		else if (table != NULL && other != NULL)
			table->owners = lappend(table->owners, other);
	}
}

static bool
has_later_one(const List *tables)
{
	ListCell   *cell;

	foreach(cell, tables)
		if (!((SentTable *) lfirst(cell))->is_listed)
			return true;
	return false;
}

/* A table comes after those that it needs.  A cycle is broken at a foreign key, since the receiver adds those last. */
static void
order_tables(Sender *sender)
{
	int			listed = 0;

	find_references(sender);
	sender->order = palloc(sizeof(SentTable *) * Max(sender->table_count, 1));
	while (listed < sender->table_count)
	{
		int			before = listed;

		for (int pass = 0; pass < 3 && listed == before; pass++)
			for (int i = 0; i < sender->table_count; i++)
			{
				SentTable  *table = &sender->tables[i];

				if (table->is_listed || (pass < 1 && has_later_one(table->referenced)) ||
					(pass < 2 && has_later_one(table->owners)))
					continue;
				table->is_listed = true;
				sender->order[listed++] = table;
				if (pass > 0)
					break;
			}
	}
}

static uint64
bytes_of_tables(const Sender *sender)
{
	uint64		bytes = 0;

	for (int i = 0; i < sender->table_count; i++)
		bytes += (uint64) DatumGetInt64(DirectFunctionCall1(pg_table_size, ObjectIdGetDatum(sender->tables[i].relid)));
	return bytes;
}

/* ---- the frames ---- */

static void
send_begin(Sender *sender)
{
	StringInfoData frame;

	send_frame_begin(&frame, SNAPSHOT_FRAME_BEGIN);
	pq_sendint32(&frame, SNAPSHOT_VERSION_PARTS);
	pq_sendint64(&frame, sender->cluster_id);
	pq_sendint32(&frame, sender->own_node_id);
	pq_sendint64(&frame, sender->index);
	writeset_put_text(&frame, GetDatabaseEncodingName());
	pq_sendint32(&frame, (uint32) sender->table_count);
	pq_sendint64(&frame, bytes_of_tables(sender));
	send_frame(&sender->stream, &frame);
}

static bytea *
read_log_state(const Sender *sender)
{
	Oid			type = INT8OID;
	Datum		value = Int64GetDatum((int64) sender->index);
	SqlOptions	options = {.flags = SQL_AS_SUPERUSER | SQL_READ_ONLY | SQL_RAW_BYTEA,
						   .row_limit = 1, .parameters = {1, &type, &value}};

	return (bytea *) sql_execute("SELECT quorum.log_state($1)", options).cells[0];
}

static void
send_log_state(Sender *sender)
{
	bytea	   *state = read_log_state(sender);
	Size		length = VARSIZE_ANY_EXHDR(state);

	for (Size sent = 0; sent < length;)
	{
		Size		part = Min(length - sent, (Size) BYTES_PER_FRAME);
		StringInfoData frame;

		send_frame_begin(&frame, SNAPSHOT_FRAME_LOG_STATE);
		appendBinaryStringInfo(&frame, VARDATA_ANY(state) + sent, (int) part);
		send_frame(&sender->stream, &frame);
		sent += part;
	}
	pfree(state);
}

/* A table without columns has neither shape nor definition. */
static void
put_description(StringInfo frame, const char *text)
{
	writeset_put_text(frame, text != NULL ? text : "");
	pinned_catalog_release_locks();
}

static void
send_table(Sender *sender, const SentTable *table)
{
	StringInfoData frame;

	send_frame_begin(&frame, SNAPSHOT_FRAME_TABLE);
	pq_sendint64(&frame, table->table_id);
	writeset_put_text(&frame, get_namespace_name(get_rel_namespace(table->relid)));
	writeset_put_text(&frame, get_rel_name(table->relid));
	pq_sendbyte(&frame, table->state);
	pq_sendint32(&frame, table->origin_node);
	pq_sendint64(&frame, table->activated_index);
	pq_sendint64(&frame, table->row_count);
	put_description(&frame, internal_query_value("SELECT quorum.table_shape($1)", OID_PARAMETER(table->relid)));

	/* The script of a replicated schema has the definition already, and to make it is slow. */
	put_description(&frame, schema_is_replicated(get_rel_namespace(table->relid)) ? NULL :
					table_definition_with_rules(table->relid));
	send_frame(&sender->stream, &frame);
}

/* Sequences are not under the snapshot: what they say now is at least as far. */
void
send_table_end(FrameStream *stream, Oid relid, uint64 row_count)
{
	StringInfoData frame;
	uint32		count;
	uint32		count_in_order;
	int			place;

	send_frame_begin(&frame, SNAPSHOT_FRAME_TABLE_END);
	pq_sendint64(&frame, row_count);
	place = frame.len;
	pq_sendint32(&frame, 0);
	count = sequences_put_values(&frame, relid);
	count_in_order = pg_hton32(count);
	memcpy(frame.data + place, &count_in_order, sizeof(count_in_order));
	send_frame(stream, &frame);
}

static void
send_everything(Sender *sender)
{
	StringInfoData frame;

	pinned_catalog_check_own_files();		/* reading a replaced file could fail as if it were damaged */
	list_tables(sender);
	for (int i = 0; i < sender->table_count; i++)
		check_table(sender, &sender->tables[i]);
	order_tables(sender);
	pinned_catalog_check_own_files();
	send_stream_begin(&sender->stream);
	send_begin(sender);
	if (own_database_tag() == 0)
		send_log_state(sender);
	send_instance_frame(&sender->stream, sender->index);
	for (int i = 0; i < sender->table_count; i++)
		send_table(sender, sender->order[i]);
	send_frame_begin(&frame, SNAPSHOT_FRAME_END);
	pq_sendint64(&frame, sender->stream.frames);
	if (own_database_tag() == 0)
		xid_floor_put_in_copy(&frame);
	named_sequences_put_all(&frame, pg_atomic_read_u32(&LeaderTermShmem->writes) != WRITES_LEADER);
	pinned_catalog_check_own_files();
	send_frame(&sender->stream, &frame);
	send_stream_end();
}

/* ---- SQL ---- */

/* Up to PostgreSQL 16 this setting lets vacuum remove rows that the snapshot still sees. */
static void
check_settings(void)
{
	const char *threshold = GetConfigOption("old_snapshot_threshold", true, false);

	if (threshold != NULL && strcmp(threshold, "-1") != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node cannot be a donor while old_snapshot_threshold is set"),
				 errdetail("Vacuum could remove rows before they are sent."),
				 errhint("Set old_snapshot_threshold to -1 on the donor, and restart it.")));
}

void
send_check_request(NodeIdentity *identity, const char *procedure)
{
	shmem_get_identity(identity);
	if (identity->node_id == 0 || pg_atomic_read_u32(&QuorumShmem->apply_failed) != 0 ||
		copy_is_unfinished())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node cannot be a donor"),
				 errdetail("The node is not a member of a cluster, apply has stopped, or its "
						   "initial sync has not ended.")));
	if (!catalog_is_pinned() && (!IsolationUsesXactSnapshot() || !XactReadOnly))
		ereport(ERROR,
				(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
				 errmsg("%s must be called in a transaction with REPEATABLE READ, READ ONLY", procedure)));
	check_settings();
	catalog_pin();
	disable_timeout(STATEMENT_TIMEOUT, false);
	pgstat_report_activity(STATE_RUNNING, "sending the replicated tables to another node");
}

static void
check_versions(int32 version, const char *cluster_id, const NodeIdentity *identity)
{
	if (version != SNAPSHOT_VERSION_PARTS)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("unsupported table copy protocol version %d", version),
				 errdetail("This node supports version %d.", SNAPSHOT_VERSION_PARTS)));
	if (strcmp(cluster_id, psprintf(UINT64_FORMAT, identity->cluster_id)) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node is a member of another cluster")));
}

Datum
quorum_send_tables(PG_FUNCTION_ARGS)
{
	NodeIdentity identity;
	Sender		sender = {0};

	for (int i = 0; i < 2; i++)
		if (PG_ARGISNULL(i))
			ereport(ERROR,
					(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
					 errmsg("arguments of quorum.send_tables() must not be null")));
	shmem_get_identity(&identity);
	check_versions(PG_GETARG_INT32(0), text_to_cstring(PG_GETARG_TEXT_PP(1)), &identity);
	send_check_request(&identity, "quorum.send_tables()");
	sender.cluster_id = identity.cluster_id;
	sender.own_node_id = identity.node_id;
	sender.index = send_instance_index();
	send_everything(&sender);
	PG_RETURN_VOID();
}
