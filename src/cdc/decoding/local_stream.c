/*
 * local_stream.c
 *	  Decoding for a local slot, which belongs to one node and uses that node's LSNs.
 *
 * The consumer gets what the plugin would send anyway, without the extension's tables and markers.
 * Two things would make it miss changes silently, and are errors instead: a start position from
 * another node, and a resync, which replaces rows without decodable changes.  It is also an error if the
 * consumer filters by origin and meets changes whose origin only another node knows.
 *
 * Process: walsenders, and backends that call the SQL functions for slots.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "replication/slot.h"
#include "utils/rel.h"

#include "cdc/decoding/decoding_context.h"
#include "cdc/decoding/local_stream.h"
#include "cdc/decoding/publication_tables.h"
#include "ipc/proposals/prepared_commits.h"
#include "log/markers/markers.h"

/* A process decodes one slot at a time. */
static OutputPluginCallbacks plugin;

/* A resync that is being streamed, and may yet abort. */
static TransactionId resync_xid;

/* The plugin has been asked, and leaves out no origin. */
static bool takes_all_origins;

static void
check_start_position(const LogicalDecodingContext *ctx)
{
	XLogRecPtr	start = decoding_start_position(ctx);

	/*
	 * Only flushed WAL is ever sent, so a later position is from elsewhere.  A standby is exempt,
	 * because it may not have replayed a position of its primary yet.
	 */
	if (!lsn_is_position(start) && (RecoveryInProgress() || start <= GetFlushRecPtr(NULL)))
		return;
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("start position %X/%X does not belong to local replication slot \"%s\"",
					LSN_FORMAT_ARGS(start), NameStr(ctx->slot->data.name)),
			 lsn_is_position(start) ?
			 errdetail("The position is from a cluster slot.") :
			 errdetail("The position is beyond the end of this node's WAL, and each node has its "
					   "own LSNs."),
			 errhint("Connect to the node that the consumer used before, or create a new slot and "
					 "take a new initial copy.")));
}

static void
local_startup(LogicalDecodingContext *ctx, OutputPluginOptions *options, bool is_init)
{
	check_start_position(ctx);
	resync_xid = InvalidTransactionId;
	takes_all_origins = false;
	if (plugin.startup_cb != NULL)
		plugin.startup_cb(ctx, options, is_init);
}

/* ---- the extension's tables ---- */

static bool
is_published(LogicalDecodingContext *ctx, Relation relation)
{
	if (!schema_is_never_published(RelationGetNamespace(relation)))
		return true;
	decoding_skip_change(ctx);
	return false;
}

static void
local_change(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, Relation relation,
			 ReorderBufferChange *change)
{
	if (is_published(ctx, relation))
		plugin.change_cb(ctx, txn, relation, change);
}

static void
local_stream_change(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, Relation relation,
					ReorderBufferChange *change)
{
	if (is_published(ctx, relation))
		plugin.stream_change_cb(ctx, txn, relation, change);
}

static void
pass_truncate(LogicalDecodeTruncateCB callback, LogicalDecodingContext *ctx, ReorderBufferTXN *txn,
			  int count, Relation relations[], ReorderBufferChange *change)
{
	Relation   *published = palloc(count * sizeof(Relation));
	int			published_count = 0;

	for (int i = 0; i < count; i++)
		if (is_published(ctx, relations[i]))
			published[published_count++] = relations[i];
	if (published_count > 0 && callback != NULL)
		callback(ctx, txn, published_count, published, change);
	pfree(published);
}

static void
local_truncate(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, int count, Relation relations[],
			   ReorderBufferChange *change)
{
	pass_truncate(plugin.truncate_cb, ctx, txn, count, relations, change);
}

static void
local_stream_truncate(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, int count,
					  Relation relations[], ReorderBufferChange *change)
{
	pass_truncate(plugin.stream_truncate_cb, ctx, txn, count, relations, change);
}

/* ---- markers ---- */

static void
report_resync(const LogicalDecodingContext *ctx)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("local replication slot \"%s\" cannot continue after a resync of this node",
					NameStr(ctx->slot->data.name)),
			 errdetail("The node has copied its tables from another node, so its WAL lacks changes."),
			 errhint("Drop the slot, create a new one, and take a new initial copy.")));
}

/* The consumer may have the transaction's rows by now, but never gets its commit. */
static void
check_origin_filter(LogicalDecodingContext *ctx)
{
	takes_all_origins = takes_all_origins || !decoding_filters_by_origin(ctx, &plugin);
	if (!takes_all_origins)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("local replication slot \"%s\" cannot filter these changes by their origin",
						NameStr(ctx->slot->data.name)),
				 errdetail("This node has applied a subscription's changes from the cluster's log, "
						   "and its WAL does not show their origin."),
				 errhint("Use origin = any, or a slot on the node that runs the subscription.")));
}

static void
local_message(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, XLogRecPtr lsn,
			  bool transactional, const char *prefix, Size size, const char *bytes)
{
	Marker		marker;

	if (marker_parse(transactional, prefix, size, bytes, &marker))
	{
		if (marker.kind == MARKER_COPY)
			report_resync(ctx);
		if (marker.kind == MARKER_ORIGIN)
			check_origin_filter(ctx);
	}
	else if (plugin.message_cb != NULL)
		plugin.message_cb(ctx, txn, lsn, transactional, prefix, size, bytes);
}

static void
local_stream_message(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, XLogRecPtr lsn,
					 bool transactional, const char *prefix, Size size, const char *bytes)
{
	Marker		marker;

	if (marker_parse(transactional, prefix, size, bytes, &marker))
	{
		if (marker.kind == MARKER_COPY)
			resync_xid = txn->xid;
		if (marker.kind == MARKER_ORIGIN)
			check_origin_filter(ctx);
	}
	else if (plugin.stream_message_cb != NULL)
		plugin.stream_message_cb(ctx, txn, lsn, transactional, prefix, size, bytes);
}

static void
local_stream_commit(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, XLogRecPtr commit_lsn)
{
	if (txn->xid == resync_xid)
		report_resync(ctx);
	plugin.stream_commit_cb(ctx, txn, commit_lsn);
}

/* A slot with two_phase gets our prepared transactions as ordinary ones, when they commit. */
static bool
local_filter_prepare(LogicalDecodingContext *ctx, TransactionId xid, const char *name)
{
	return prepared_commit_name_is_reserved(name) ||
		(plugin.filter_prepare_cb != NULL && plugin.filter_prepare_cb(ctx, xid, name));
}

void
local_stream_wrap(OutputPluginCallbacks *callbacks, const char *other_node)
{
	/*
	 * A consumer with a host list would bring the other node's LSN, and most values cannot be told
	 * from this node's.  The SQL functions, which run in a transaction, take no start position.
	 */
	if (other_node[0] != '\0' && !IsTransactionState())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("local replication slot \"%s\" also exists on node \"%s\"",
						NameStr(MyReplicationSlot->data.name), other_node),
				 errdetail("Each node has its own LSNs, so a consumer that changes nodes would skip "
						   "changes."),
				 errhint("Drop the slot on all nodes but one, or use a cluster slot: see "
						 "quorum.cluster_slots.")));
	plugin = *callbacks;
	callbacks->startup_cb = local_startup;
	callbacks->change_cb = local_change;
	callbacks->truncate_cb = local_truncate;
	callbacks->message_cb = local_message;

	if (plugin.prepare_cb != NULL)
		callbacks->filter_prepare_cb = local_filter_prepare;

	/* Any callback for streaming would tell the server that the plugin can stream. */
	if (plugin.stream_change_cb == NULL || plugin.stream_commit_cb == NULL)
		return;
	callbacks->stream_change_cb = local_stream_change;
	callbacks->stream_truncate_cb = local_stream_truncate;
	callbacks->stream_message_cb = local_stream_message;
	callbacks->stream_commit_cb = local_stream_commit;
}
