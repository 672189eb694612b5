/*
 * anchor.c
 *	  Reading and dropping the anchor; see the header.
 *
 * Locks: an object lock while a slot is dropped; ReplicationSlotControlLock, then the spinlock of
 * one slot.
 */
#include "postgres.h"

#include <signal.h>

#include "catalog/pg_publication.h"
#include "miscadmin.h"
#include "storage/lmgr.h"

#include "base/util/compat.h"
#include "base/util/compat_replication.h"
#include "base/util/wait.h"
#include "cdc/slots/anchor.h"
#include "log/markers/markers.h"

#define RELEASE_TIMEOUT_MS 10000
#define RELEASE_POLL_MS 10

/* False: this database has no slot of that name. */
static bool
read_slot(const char *name, ReplicationSlotPersistentData *data, pid_t *active_pid)
{
	ReplicationSlot *slot;

	LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
	slot = SearchNamedReplicationSlot(name, false);
	if (slot != NULL)
	{
		SpinLockAcquire(&slot->mutex);
		*data = slot->data;
		*active_pid = SLOT_ACTIVE_PID(slot);
		SpinLockRelease(&slot->mutex);
	}
	LWLockRelease(ReplicationSlotControlLock);
	return slot != NULL && data->database == MyDatabaseId;
}

bool
anchor_read(ReplicationSlotPersistentData *anchor)
{
	pid_t		active_pid;

	return read_slot(ANCHOR_SLOT_NAME, anchor, &active_pid) &&
		anchor->persistency == RS_PERSISTENT && !SLOT_IS_INVALIDATED(anchor);
}

XLogRecPtr
anchor_hold(void)
{
	ReplicationSlot *slot = MyReplicationSlot;
	ReplicationSlotPersistentData anchor;
	ReplicationSlotPersistentData again;

	/* The anchor protects these values only while it has them, so look again after taking them. */
	do
	{
		if (!anchor_read(&anchor))
			return InvalidXLogRecPtr;
		SpinLockAcquire(&slot->mutex);
		slot->data.restart_lsn = anchor.restart_lsn;
		slot->data.catalog_xmin = slot->effective_catalog_xmin = anchor.catalog_xmin;
		slot->candidate_restart_lsn = slot->candidate_restart_valid = InvalidXLogRecPtr;
		slot->candidate_xmin_lsn = InvalidXLogRecPtr;
		slot->candidate_catalog_xmin = InvalidTransactionId;
		SpinLockRelease(&slot->mutex);
		ReplicationSlotMarkDirty();
		ReplicationSlotsComputeRequiredXmin(false);
		ReplicationSlotsComputeRequiredLSN();
		if (!anchor_read(&again))
			return InvalidXLogRecPtr;
	} while (again.restart_lsn != anchor.restart_lsn || again.catalog_xmin != anchor.catalog_xmin);
	return anchor.confirmed_flush;
}

void
anchor_drop(void)
{
	slot_drop_by_force(ANCHOR_SLOT_NAME);
}

void
anchor_drop_with_cluster_slots(void)
{
	/* The anchor goes first: without it, a missing copy is never taken for a user's drop. */
	anchor_drop();
	for (int i = 0; i < max_replication_slots; i++)
	{
		ReplicationSlot *slot = &ReplicationSlotCtl->replication_slots[i];
		NameData	name;
		bool		is_cluster_slot;

		SpinLockAcquire(&slot->mutex);
		name = slot->data.name;
		is_cluster_slot = slot->in_use && lsn_is_position(slot->data.confirmed_flush);
		SpinLockRelease(&slot->mutex);
		if (is_cluster_slot)
			slot_drop_by_force(NameStr(name));
	}
}

void
slot_drop_by_force(const char *name)
{
	Deadline	deadline = deadline_in_ms(RELEASE_TIMEOUT_MS);
	ReplicationSlotPersistentData data;
	pid_t		active_pid;
	pid_t		signaled_pid = 0;

	/* Dropping acquires the slot, so two callers at once would terminate each other. */
	LockDatabaseObject(PublicationRelationId, InvalidOid, 0, ExclusiveLock);
	while (read_slot(name, &data, &active_pid))
	{
		/* If the slot is still in use at the deadline, the server raises the error. */
		if (active_pid == 0 || deadline_has_passed(deadline))
		{
			ReplicationSlotDrop(name, true);
			break;
		}
		if (active_pid != signaled_pid)
		{
			ereport(LOG,
					(errmsg("terminating process %d to release replication slot \"%s\"",
							(int) active_pid, name)));
			(void) kill(active_pid, SIGTERM);
			signaled_pid = active_pid;
		}
		wait_a_moment(RELEASE_POLL_MS, WAIT_SLOTS);
	}
	UnlockDatabaseObject(PublicationRelationId, InvalidOid, 0, ExclusiveLock);
}
