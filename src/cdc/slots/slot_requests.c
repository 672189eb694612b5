/*
 * slot_requests.c
 *	  Shared memory between the creators of slots and the slots worker; see the header.
 *
 * Locks: a spinlock of its own.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "common/pg_prng.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/latch.h"
#include "utils/builtins.h"

#include "base/node/config.h"
#include "base/node/workers.h"
#include "base/util/compat.h"
#include "base/util/wait.h"
#include "cdc/slots/anchor.h"
#include "cdc/slots/slot_requests.h"
#include "ipc/apply/worker_slots.h"

#define REQUEST_TIMEOUT_MS 30000
#define COPIES_TIMEOUT_MS 1500	/* below the shortest connect_timeout of libpq */
#define POLL_MS 10
#define START_INTERVAL_MS 3000	/* a worker that was requested may still be starting */
#define ERROR_SIZE 256

typedef struct CreationEntry
{
	NameData	name;
	SlotCreation creation;
} CreationEntry;

typedef struct SlotRequests
{
	slock_t		mutex;
	Latch	   *worker_latch;	/* NULL: it is not running */
	bool		is_ready;
	XLogRecPtr	resync_lsn;
	pg_atomic_uint64 last_request;
	pg_atomic_uint64 answered_request;
	char		error[ERROR_SIZE];
	CreationEntry entries[FLEXIBLE_ARRAY_MEMBER];	/* parallel to the server's array of slots */
} SlotRequests;

static SlotRequests *shared = NULL;

static Size
shared_size(void)
{
	return MAXALIGN(offsetof(SlotRequests, entries) + max_replication_slots * sizeof(CreationEntry));
}

static void
initialize_shared(void)
{
	SpinLockInit(&shared->mutex);
	pg_atomic_init_u64(&shared->last_request, 0);
	pg_atomic_init_u64(&shared->answered_request, 0);
}

const SharedArea slot_requests_area = {
	.name = "pg_quorum slot requests",
	.pointer = &shared,
	.get_size = shared_size,
	.initialize = initialize_shared
};

static CreationEntry *
entry_of(const ReplicationSlot *slot)
{
	return &shared->entries[slot - ReplicationSlotCtl->replication_slots];
}

/* ---- the creator ---- */

/* Starts the worker if it is not running.  False: no background worker is free. */
static bool
wake_worker(void)
{
	Latch	   *latch;

	SpinLockAcquire(&shared->mutex);
	latch = shared->worker_latch;
	SpinLockRelease(&shared->mutex);
	if (latch != NULL)
	{
		SetLatch(latch);
		return true;
	}
	return worker_launch_evicting(WORKER_SLOTS, InvalidOid, NULL);
}

static void
wait_for_worker(bool (*is_done) (void))
{
	Deadline	deadline = deadline_in_ms(REQUEST_TIMEOUT_MS);
	Deadline	next_wake = 0;
	bool		has_worker = true;
	char		error[ERROR_SIZE];

	do
	{
		if (is_done())
			return;
		if (interval_is_due(&next_wake, START_INTERVAL_MS))
			has_worker = wake_worker();
	} while (wait_until(deadline, POLL_MS, WAIT_SLOTS));

	SpinLockAcquire(&shared->mutex);
	memcpy(error, shared->error, ERROR_SIZE);
	SpinLockRelease(&shared->mutex);
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("could not create a cluster slot within %d seconds", REQUEST_TIMEOUT_MS / 1000),
			 !has_worker ? errdetail("No background worker is free for the slots worker.") :
			 error[0] != '\0' ? errdetail("The slots worker reports: %s.", error) :
			 errdetail("The slots worker may be waiting for a long transaction to end."),
			 !has_worker ? errhint("Raise max_worker_processes, and restart the server.") :
			 errhint("Retry, or connect to another node.")));
}

static bool
anchor_is_ready(void)
{
	ReplicationSlotPersistentData anchor;

	return anchor_read(&anchor) && *(volatile bool *) &shared->is_ready;
}

void
slots_await_anchor(void)
{
	wait_for_worker(anchor_is_ready);
}

static CreationState
own_state(void)
{
	return slot_creation_get(MyReplicationSlot, NameStr(MyReplicationSlot->data.name)).state;
}

static bool
is_answered(void)
{
	return own_state() != CREATION_WAITING;
}

void
slot_register(bool is_cluster_slot)
{
	const ReplicationSlotPersistentData *slot = &MyReplicationSlot->data;
	bool		is_temporary = slot->persistency == RS_TEMPORARY;
	CreationEntry entry = {.name = slot->name};

	entry.creation.id = (int64) pg_prng_uint64_range(&pg_global_prng_state, 1, PG_INT64_MAX);
	entry.creation.state = is_cluster_slot && !is_temporary ? CREATION_WAITING : CREATION_UNRECORDED;
	SpinLockAcquire(&shared->mutex);
	*entry_of(MyReplicationSlot) = entry;
	SpinLockRelease(&shared->mutex);

	if (entry.creation.state == CREATION_UNRECORDED)
	{
		if (!is_temporary && !wake_worker())
			ereport(WARNING,
					(errcode(ERRCODE_INSUFFICIENT_RESOURCES),
					 errmsg("could not start the worker that lists replication slot \"%s\" in quorum.slots",
							NameStr(slot->name)),
					 errdetail("A slot of the same name on another node will not be detected."),
					 errhint("Raise max_worker_processes, and restart the server.")));
		return;
	}
	wait_for_worker(is_answered);
	if (own_state() == CREATION_NAME_TAKEN)
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("replication slot \"%s\" already exists", NameStr(slot->name)),
				 errdetail("The slot was created on another node of the cluster."),
				 errhint("See quorum.slots.")));
}

/* ---- a consumer's login ---- */

void
slots_await_copies(void)
{
	Deadline	deadline = deadline_in_ms(COPIES_TIMEOUT_MS);
	uint64		request = pg_atomic_add_fetch_u64(&shared->last_request, 1);

	(void) wake_worker();
	while (pg_atomic_read_u64(&shared->answered_request) < request)
		if (!wait_until(deadline, POLL_MS, WAIT_SLOTS))
			return;
}

/* ---- the apply worker ---- */

void
slots_start_worker(void)
{
	if (!quorum_cluster_slots && XLogLogicalInfoActive())
		(void) wake_worker();
}

void
slots_note_resync(void)
{
	XLogRecPtr	lsn = GetXLogInsertRecPtr();

	/* The worker may have been creating another since the resync began. */
	anchor_drop();
	SpinLockAcquire(&shared->mutex);
	shared->resync_lsn = lsn;
	SpinLockRelease(&shared->mutex);
}

/* ---- the worker ---- */

XLogRecPtr
slots_last_resync(void)
{
	XLogRecPtr	lsn;

	SpinLockAcquire(&shared->mutex);
	lsn = shared->resync_lsn;
	SpinLockRelease(&shared->mutex);
	return lsn;
}

SlotCreation
slot_creation_get(const ReplicationSlot *slot, const char *name)
{
	CreationEntry entry;

	SpinLockAcquire(&shared->mutex);
	entry = *entry_of(slot);
	SpinLockRelease(&shared->mutex);
	return namestrcmp(&entry.name, name) == 0 ? entry.creation : (SlotCreation) {0};
}

void
slot_creation_answer(int64 id, CreationState state)
{
	SpinLockAcquire(&shared->mutex);
	for (int i = 0; i < max_replication_slots; i++)
		if (shared->entries[i].creation.id == id)
			shared->entries[i].creation.state = state;
	SpinLockRelease(&shared->mutex);
}

void
slot_creation_forget(const ReplicationSlot *slot)
{
	SpinLockAcquire(&shared->mutex);
	memset(entry_of(slot), 0, sizeof(CreationEntry));
	SpinLockRelease(&shared->mutex);
}

bool
slots_worker_attach(void)
{
	SpinLockAcquire(&shared->mutex);
	if (shared->worker_latch == NULL)
		shared->worker_latch = MyLatch;
	SpinLockRelease(&shared->mutex);
	return shared->worker_latch == MyLatch;
}

void
slots_worker_detach(void)
{
	SpinLockAcquire(&shared->mutex);
	if (shared->worker_latch == MyLatch)
	{
		shared->worker_latch = NULL;
		shared->is_ready = false;
	}
	SpinLockRelease(&shared->mutex);
}

uint64
slots_worker_last_request(void)
{
	return pg_atomic_read_u64(&shared->last_request);
}

void
slots_worker_answer(uint64 request)
{
	pg_atomic_write_u64(&shared->answered_request, request);
}

void
slots_worker_set_ready(bool is_ready)
{
	SpinLockAcquire(&shared->mutex);
	shared->is_ready = is_ready;
	SpinLockRelease(&shared->mutex);
}

void
slots_worker_set_error(const char *message)
{
	char		error[ERROR_SIZE] = {0};

	strlcpy(error, message, pg_mbcliplen(message, (int) strlen(message), ERROR_SIZE - 1) + 1);
	SpinLockAcquire(&shared->mutex);
	memcpy(shared->error, error, ERROR_SIZE);
	SpinLockRelease(&shared->mutex);
}
