/*
 * cluster_stream.c
 *	  Decoding for a cluster slot, whose positions are log indexes and mean the same on every node.
 *
 * The WAL is decoded from the anchor, whatever the consumer's position is.  Each log entry ends with
 * a marker, and a local transaction may hold many entries.  The plugin is shown one transaction for
 * each entry that has changes, which commits at the entry's position.
 *
 * The rule on which safety rests: nothing is sent until the marker of exactly the consumer's position
 * has been met.  From there on this node's WAL has every entry, or a marker that says otherwise.
 *
 * Process: walsenders.  See docs/internals/DECODING.md.
 */
#include "postgres.h"

#include "catalog/pg_publication.h"
#include "commands/defrem.h"
#include "replication/origin.h"
#include "replication/slot.h"
#include "replication/snapbuild.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/varlena.h"

#include "base/catalog/database_state.h"
#include "base/node/config.h"
#include "base/util/compat.h"
#include "base/util/compat_replication.h"
#include "base/util/wait.h"
#include "cdc/decoding/cluster_stream.h"
#include "cdc/decoding/consumer_connection.h"
#include "cdc/decoding/decoding_context.h"
#include "cdc/decoding/message_positions.h"
#include "cdc/decoding/publication_tables.h"
#include "cdc/slots/anchor.h"
#include "ipc/proposals/turn.h"
#include "ipc/reads/read_round.h"
#include "log/markers/change_filter.h"
#include "log/markers/markers.h"

#define LOG_POLL_MS 10

static OutputPluginCallbacks plugin;

static struct
{
	uint64		index;			/* the consumer has all entries up to here, or they are on the way */
	uint64		recorded_index; /* the start if the WAL lacks `index`, see set_start(); 0: none */
	bool		has_next_entry; /* the consumer also has the entry with the next marker */
	bool		is_met;			/* the WAL has shown the end of `index`, and no gap since */
	bool		is_open;		/* the plugin has begun a transaction for the next entry */
	ReorderBufferTXN txn;		/* that transaction */
	bool		is_prepared;	/* the local transaction has MARKER_PREPARED */
	uint64		announced_index;	/* by the latest MARKER_PREPARED_END */
	bool		awaits_prepared;	/* that entry's transaction has yet to commit */
	bool		awaits_marker;	/* the open entry's transaction has committed as an orphan */
	ChangeFilter filter;
	List	   *warned_tables;	/* Oid */
	List	   *local_publications; /* names; see check_publications() */
}			stream;

pg_noreturn static void cannot_continue(const char *reason);

static void
cannot_continue(const char *reason)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("this node cannot continue cluster slot \"%s\" after log index " UINT64_FORMAT,
					NameStr(MyReplicationSlot->data.name), stream.index),
			 errdetail_internal("%s", reason),
			 errhint("List all nodes in the consumer's connection string.  If quorum.slots shows no "
					 "node that can serve the slot, drop it, create it again and take a new initial "
					 "copy.")));
}

/* ---- the start ---- */

/* Only the node that ran a transaction knows its origin, so the nodes would filter differently. */
static void
refuse_origin_filter(LogicalDecodingContext *ctx)
{
	if (decoding_filters_by_origin(ctx, &plugin))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cluster slot \"%s\" cannot filter changes by their origin",
						NameStr(ctx->slot->data.name)),
				 errdetail("Replication origins are not replicated to the other nodes."),
				 errhint("Use origin = any, or create the slot with quorum.local_slot on.")));
}

/* A position from another cluster must not wait until this one has reached the same index. */
static void
await_log(void)
{
	Deadline	deadline = deadline_in_ms(quorum_commit_timeout_ms > 0 ? quorum_commit_timeout_ms :
										  PG_INT32_MAX);

	while (turn_chosen_index() < stream.index)
	{
		read_round_ask_for_news();
		if (!wait_until(deadline, LOG_POLL_MS, WAIT_READ))
			cannot_continue("The position is beyond the end of this node's log.  The node lags, or "
							"the position is from another cluster.");
	}
}

/* The server's snapshot builder would skip every transaction, since all are below the position. */
static void
decode_from_anchor(LogicalDecodingContext *ctx)
{
	XLogRecPtr	start = anchor_hold();

	if (XLogRecPtrIsInvalid(start))
		cannot_continue("The slot \"" ANCHOR_SLOT_NAME "\", which retains the WAL for cluster slots, "
						"is missing or was invalidated.");
	FreeSnapshotBuilder(ctx->snapshot_builder);
	ctx->snapshot_builder = AllocateSnapshotBuilder(ctx->reorder, InvalidTransactionId, start, false,
#if PG_VERSION_NUM >= 170000
													false,
#endif
													InvalidXLogRecPtr);
}

/* Those that the consumer asks pgoutput for, unless publications are replicated. */
static List *
find_local_publications(const LogicalDecodingContext *ctx)
{
	List	   *names = NIL;
	ListCell   *cell;

	if (database_state() == DATABASE_COMPLETE || database_state() == DATABASE_INCOMPLETE)
		return NIL;
	foreach(cell, ctx->output_plugin_options)
	{
		DefElem    *option = lfirst_node(DefElem, cell);

		/* The plugin will report a malformed list. */
		if (strcmp(option->defname, "publication_names") == 0)
			(void) SplitIdentifierString(pstrdup(defGetString(option)), ',', &names);
	}
	return names;
}

/* At first, stream.index is what the cluster has recorded for the slot. */
static void
set_start(XLogRecPtr start, const char *plugin_name)
{
	uint64		index = index_confirmed_by(start, plugin_name);

	/*
	 * Release 1.2 took some positions for one entry more than the consumer has, and recorded that.  The
	 * consumer gets that entry if this node still has its WAL.
	 */
	if (index < stream.index && stream.index == index_of_position(start))
		stream.recorded_index = stream.index;
	else
		index = Max(index, stream.index);
	stream.index = index;
	stream.has_next_entry = position_is_wide(start) && index == index_of_position(start) &&
		position_offset(start) >= RECEIVED_OFFSET;
	consumer_set_position(position_of_index(index));
}

static void
cluster_startup(LogicalDecodingContext *ctx, OutputPluginOptions *options, bool is_init)
{
	XLogRecPtr	start = decoding_start_position(ctx);

	stream.filter.context = ctx->context;
	message_positions_start(ctx);

	/* Before the plugin's startup, which may split the option in place. */
	stream.local_publications = find_local_publications(ctx);
	if (plugin.startup_cb != NULL)
		plugin.startup_cb(ctx, options, is_init);
	refuse_origin_filter(ctx);

	/* An entry's position is known only at its end, and not all nodes log the rows of a rewrite. */
	ctx->streaming = false;
	ctx->twophase = false;
	options->receive_rewrites = false;

	consumer_begin_stream(ctx);
	if (!lsn_is_position(start))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("replication slot \"%s\" has no cluster position on this node",
						NameStr(ctx->slot->data.name)),
				 errdetail("A cluster slot has this name.  This node has not finished its copy of "
						   "that slot, or has a local slot of the same name."),
				 errhint("Retry.  If quorum.slots shows a local slot, drop that one.")));
	set_start(start, NameStr(ctx->slot->data.plugin));
	await_log();
	decode_from_anchor(ctx);
}

/* ---- changes ---- */

/*
 * PostgreSQL 18 skips the changes of a publication that did not exist yet.  If each node has its own
 * publications, one that lacks it would skip what the others send.
 */
static void
check_publications(void)
{
	ListCell   *cell;

	foreach(cell, stream.local_publications)
		if (!OidIsValid(get_publication_oid(lfirst(cell), true)))
			cannot_continue(psprintf("Publication \"%s\" did not exist on this node when the next "
									 "entry was committed.", (const char *) lfirst(cell)));
}

/* Before each call of the plugin for a change.  Returns the transaction to show it. */
static ReorderBufferTXN *
open_entry(LogicalDecodingContext *ctx, const ReorderBufferTXN *txn)
{
	bool		is_first = !stream.is_open;

	if (is_first)
	{
		check_publications();
		stream.txn = *txn;
		stream.txn.origin_id = InvalidReplOriginId;
		stream.txn.origin_lsn = InvalidXLogRecPtr;
		stream.txn.output_plugin_private = NULL;
		stream.is_open = true;
		message_positions_begin_entry(&stream.txn);
	}
	message_positions_next_change(ctx);
	if (is_first)
		plugin.begin_cb(ctx, &stream.txn);
	return &stream.txn;
}

/* wal2json prints a change's own LSN, which has to be a position too. */
static ReorderBufferChange
shown_change(const LogicalDecodingContext *ctx, const ReorderBufferChange *change)
{
	ReorderBufferChange shown = *change;

	shown.lsn = ctx->write_location;
	return shown;
}

static bool
is_sending(void)
{
	return stream.is_met && !stream.has_next_entry;
}

static void
warn_if_unreplicated(LogicalDecodingContext *ctx, Relation relation, const ReorderBufferChange *change)
{
	MemoryContext caller;

	if (origin_is_muted(change->origin_id) || relation->rd_rel->relkind != RELKIND_RELATION ||
		schema_is_never_published(RelationGetNamespace(relation)) ||
		list_member_oid(stream.warned_tables, RelationGetRelid(relation)))
		return;
	caller = MemoryContextSwitchTo(ctx->context);
	stream.warned_tables = lappend_oid(stream.warned_tables, RelationGetRelid(relation));
	MemoryContextSwitchTo(caller);
	ereport(WARNING,
			(errmsg("cluster slot \"%s\" leaves out the changes of table \"%s.%s\"",
					NameStr(ctx->slot->data.name), get_namespace_name(RelationGetNamespace(relation)),
					RelationGetRelationName(relation)),
			 errdetail("The rows of the table are not replicated."),
			 errhint("To capture them, use a slot that was created with quorum.local_slot on.")));
}

static bool
is_sent(LogicalDecodingContext *ctx, Relation relation, const ReorderBufferChange *change)
{
	if (is_sending())
	{
		if (change_filter_passes(&stream.filter, relation, change))
			return true;
		warn_if_unreplicated(ctx, relation, change);
	}
	decoding_skip_change(ctx);
	return false;
}

static void
cluster_change(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, Relation relation,
			   ReorderBufferChange *change)
{
	if (is_sent(ctx, relation, change))
	{
		ReorderBufferTXN *entry = open_entry(ctx, txn);
		ReorderBufferChange shown = shown_change(ctx, change);

		plugin.change_cb(ctx, entry, relation, &shown);
	}
}

static void
cluster_truncate(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, int count, Relation relations[],
				 ReorderBufferChange *change)
{
	Relation   *sent = palloc(count * sizeof(Relation));
	int			sent_count = 0;

	for (int i = 0; i < count; i++)
		if (is_sent(ctx, relations[i], change))
			sent[sent_count++] = relations[i];
	if (sent_count > 0 && plugin.truncate_cb != NULL)
	{
		ReorderBufferTXN *entry = open_entry(ctx, txn);
		ReorderBufferChange shown = shown_change(ctx, change);

		plugin.truncate_cb(ctx, entry, sent_count, sent, &shown);
	}
	pfree(sent);
}

/* ---- markers ---- */

static void
end_entry(LogicalDecodingContext *ctx, const ReorderBufferTXN *txn, uint64 index)
{
	if (!stream.is_met)
	{
		if (index == stream.recorded_index)
			stream.index = Max(stream.index, index);
		if (index > stream.index)
			cannot_continue("Its WAL does not have the entries that follow.  The node has joined or "
							"resynchronized since, or the slot has fallen so far behind that the WAL "
							"was released.");
		stream.is_met = index == stream.index;
		message_positions_end_entry(ctx, index);
		return;
	}
	if (index <= stream.index)
		cannot_continue("Its WAL has the entries out of order.");

	/* An empty transaction gives such a consumer a message that it can confirm. */
	if (!stream.is_open && consumer_is_held())
		(void) open_entry(ctx, txn);
	if (stream.is_open)
	{
		stream.txn.end_lsn = position_of_index(index);
		ctx->write_location = stream.txn.end_lsn;
		ctx->end_xact = true;
		plugin.commit_cb(ctx, &stream.txn, stream.txn.final_lsn);
		stream.is_open = stream.awaits_marker = false;
	}
	message_positions_end_entry(ctx, index);

	/* Only now may a keepalive invite the consumer to confirm the entry. */
	stream.index = index;
	stream.has_next_entry = false;
	consumer_set_position(position_of_index(index));
}

/* The WAL is no longer complete.  The consumer can go on only if its marker comes again. */
static void
lose_position(const Marker *marker)
{
	if (marker->index > stream.index || stream.is_open)
		cannot_continue(marker->kind == MARKER_COPY ?
						"The node has since copied its tables from another node in a resync." :
						"Its WAL lacks later changes, because a table was quarantined, an entry was "
						"skipped with quorum.skip_entry(), or quorum.cluster_slots was off.");
	stream.is_met = stream.awaits_prepared = false;
	stream.announced_index = 0;
}

static void
cluster_message(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, XLogRecPtr lsn,
				bool transactional, const char *prefix, Size size, const char *bytes)
{
	Marker		marker;

	/* Other messages are in this node's WAL only.  Users' messages come as markers too. */
	if (!marker_parse(transactional, prefix, size, bytes, &marker))
		return;
	change_filter_note_marker(&stream.filter, &marker);
	if (marker.kind == MARKER_ENTRY_END)
	{
		/* If a backend fails after its announcement, the apply worker marks the entry again. */
		if (marker.index != stream.announced_index || stream.awaits_prepared)
			end_entry(ctx, txn, marker.index);
		stream.announced_index = 0;
		stream.awaits_prepared = false;
	}
	else if (marker.kind == MARKER_PREPARED_END)
	{
		stream.announced_index = marker.index;
		stream.awaits_prepared = true;
	}
	else if (marker.kind == MARKER_PREPARED)
		stream.is_prepared = true;
	else if (marker.kind == MARKER_COPY || marker.kind == MARKER_GAP)
		lose_position(&marker);
	else if (marker.kind == MARKER_MESSAGE && is_sending() && plugin.message_cb != NULL)
	{
		ReorderBufferTXN *entry = open_entry(ctx, txn);

		plugin.message_cb(ctx, entry, ctx->write_location, true, marker.prefix,
						  marker.content_size, marker.content);
	}
}

/* ---- local transactions, which the consumer does not see ---- */

static void
cluster_begin(LogicalDecodingContext *ctx, ReorderBufferTXN *txn)
{
	stream.is_prepared = false;
}

static void
cluster_commit(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, XLogRecPtr commit_lsn)
{
	if (stream.is_prepared && stream.awaits_prepared)
	{
		stream.awaits_prepared = false;
		end_entry(ctx, txn, stream.announced_index);
	}
	else if (stream.is_prepared)
		stream.awaits_marker = stream.is_open;	/* an orphan */
	else if (stream.is_open && !stream.awaits_marker)
		cannot_continue("A replicated table was changed on this node outside of the log.");
}

void
cluster_stream_wrap(OutputPluginCallbacks *callbacks, uint64 confirmed_index)
{
	memset(&stream, 0, sizeof(stream));
	stream.index = confirmed_index;
	plugin = *callbacks;
	callbacks->startup_cb = cluster_startup;
	callbacks->begin_cb = cluster_begin;
	callbacks->change_cb = cluster_change;
	callbacks->truncate_cb = cluster_truncate;
	callbacks->message_cb = cluster_message;
	callbacks->commit_cb = cluster_commit;
	callbacks->filter_by_origin_cb = NULL;
}
