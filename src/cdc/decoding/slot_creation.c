/*
 * slot_creation.c
 *	  Makes a new logical slot a cluster slot, or has it listed as a local one.
 *
 * The server looks for the slot's consistent point as usual, and exports the snapshot of that point.
 * Entries commit in log order, so the snapshot shows exactly the log up to the last entry that
 * committed before.  That entry's position replaces the slot's confirmed_flush before the server
 * reports it and makes the slot persistent.  After an error the server drops the slot.
 *
 * Process: walsenders, and backends that call pg_create_logical_replication_slot().
 */
#include "postgres.h"

#include "access/xlog.h"
#include "replication/slot.h"
#include "storage/standby.h"

#include "base/catalog/instance.h"
#include "base/node/config.h"
#include "cdc/decoding/decoding_context.h"
#include "cdc/decoding/diversion.h"
#include "cdc/decoding/slot_creation.h"
#include "cdc/slots/slot_requests.h"
#include "log/markers/marked_commits.h"
#include "log/markers/markers.h"

static OutputPluginCallbacks plugin;
static bool is_cluster_slot;

static void
refuse_failover_option(const ReplicationSlot *slot)
{
#if PG_VERSION_NUM >= 170000
	if (slot->data.failover)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("a cluster slot cannot be synchronized to physical standbys"),
				 errdetail("A cluster slot survives a failover without the option \"failover\"."),
				 errhint("Omit the option, or set quorum.local_slot.")));
#endif
}

/*
 * The server has already logged the running transactions, and would find its consistent point there.
 * That may be before the entry that we have waited for, so the search starts again from here.
 */
static void
restart_search(ReplicationSlot *slot)
{
	XLogRecPtr	restart_lsn = GetXLogInsertRecPtr();

	SpinLockAcquire(&slot->mutex);
	slot->data.restart_lsn = restart_lsn;
	SpinLockRelease(&slot->mutex);
	XLogFlush(LogStandbySnapshot());
}

/* A temporary slot ends with its connection, so its consumer does not expect it after a failover. */
static void
check_slot_of_tagged_database(const ReplicationSlot *slot)
{
	if (quorum_local_slot || slot->data.persistency == RS_TEMPORARY)
		return;
	ereport(quorum_cluster_slots ? ERROR : WARNING,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("replication slot \"%s\" would not survive a failover", NameStr(slot->data.name)),
			 errdetail("Only database \"%s\" can have cluster slots.", quorum_database),
			 errhint("To create a slot on this node only, set quorum.local_slot.")));
}

static void
creation_startup(LogicalDecodingContext *ctx, OutputPluginOptions *options, bool is_init)
{
	/* A copy of a slot has a start position already, and keeps the kind of its source. */
	bool		is_new = XLogRecPtrIsInvalid(decoding_start_position(ctx));

	is_cluster_slot = quorum_cluster_slots && !quorum_local_slot && is_new && own_database_tag() == 0;
	if (is_new && own_database_tag() != 0)
		check_slot_of_tagged_database(ctx->slot);
	if (is_cluster_slot)
	{
		refuse_failover_option(ctx->slot);
		diversion_check_node();
		slots_await_anchor();
		restart_search(ctx->slot);
	}
	if (plugin.startup_cb != NULL)
		plugin.startup_cb(ctx, options, is_init);
}

static void
set_first_position(ReplicationSlot *slot)
{
	uint64		index = marked_commits_index_at(slot->data.confirmed_flush);

	if (index == 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("could not determine the log index at which slot \"%s\" begins",
						NameStr(slot->data.name)),
				 errdetail("While the slot was being created, this node copied its tables or had a "
						   "quarantined one, or too many transactions committed."),
				 errhint("Retry.")));
	SpinLockAcquire(&slot->mutex);
	slot->data.confirmed_flush = position_of_index(index);
	SpinLockRelease(&slot->mutex);
	ReplicationSlotMarkDirty();
}

static void
creation_shutdown(LogicalDecodingContext *ctx)
{
	if (plugin.shutdown_cb != NULL)
		plugin.shutdown_cb(ctx);
	if (is_cluster_slot)
		set_first_position(ctx->slot);
	if (!XLogRecPtrIsInvalid(ctx->slot->data.confirmed_flush))
		slot_register(is_cluster_slot);
}

void
slot_creation_wrap(OutputPluginCallbacks *callbacks)
{
	/* A physical standby is no member of the cluster. */
	if (RecoveryInProgress() || strcmp(NameStr(MyReplicationSlot->data.name), ANCHOR_SLOT_NAME) == 0)
		return;
	plugin = *callbacks;
	callbacks->startup_cb = creation_startup;
	callbacks->shutdown_cb = creation_shutdown;
}
