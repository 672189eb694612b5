/*
 * key_confirmations.c
 *	  See key_confirmations.h.
 *
 * Each backend ID has a slot, which counts only during the transaction that it names.  So nothing has to
 * be cleaned up after an error or an exit.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "port/atomics.h"
#include "storage/proc.h"
#include "storage/shmem.h"

#include "base/node/workers.h"
#include "base/util/compat.h"
#include "ipc/apply/key_confirmations.h"

typedef struct Slot
{
	pg_atomic_uint32 transaction;	/* written last */
	pg_atomic_uint32 worker_pid;	/* 0 for a writer */
	pg_atomic_uint64 group;
	pg_atomic_uint32 giving_way;	/* the transaction that is to give way; the lock watcher writes it */
} Slot;

static Slot *slots = NULL;		/* by backend ID, which counts from 1 */
static Slot *own = NULL;

static Size
shared_size(void)
{
	return mul_size(MaxBackends + 1, sizeof(Slot));
}

static void
initialize_shared(void)
{
	for (int id = 0; id <= MaxBackends; id++)
	{
		pg_atomic_init_u32(&slots[id].transaction, InvalidLocalTransactionId);
		pg_atomic_init_u32(&slots[id].worker_pid, 0);
		pg_atomic_init_u64(&slots[id].group, 0);
		pg_atomic_init_u32(&slots[id].giving_way, InvalidLocalTransactionId);
	}
}

const SharedArea key_confirmations_area = {
	.name = "pg_quorum key confirmations",
	.pointer = &slots,
	.get_size = shared_size,
	.initialize = initialize_shared
};

void
key_confirmation_begin(uint64 group)
{
	Assert(MyBackendId >= 1 && MyBackendId <= MaxBackends && LocalTransactionIdIsValid(LOCAL_XID(MyProc)));
	own = &slots[MyBackendId];
	pg_atomic_write_u32(&own->worker_pid, am_streaming_worker ? (uint32) MyProcPid : 0);
	pg_atomic_write_u64(&own->group, group);
	pg_write_barrier();
	pg_atomic_write_u32(&own->transaction, LOCAL_XID(MyProc));
}

bool
key_confirmation_must_give_way(void)
{
	LocalTransactionId transaction = own != NULL ? pg_atomic_read_u32(&own->giving_way) : InvalidLocalTransactionId;

	return LocalTransactionIdIsValid(transaction) && transaction == LOCAL_XID(MyProc);
}

/* Returns 0 for any other transaction. */
static uint64
group_of(VirtualTransactionId vxid)
{
	BackendId	id = VXID_BACKEND_ID(vxid);

	if (!VirtualTransactionIdIsValid(vxid) || id < 1 || id > MaxBackends ||
		pg_atomic_read_u32(&slots[id].transaction) != vxid.localTransactionId)
		return 0;
	pg_read_barrier();
	return pg_atomic_read_u64(&slots[id].group);
}

bool
transaction_is_key_confirmation(VirtualTransactionId vxid)
{
	return group_of(vxid) != 0;
}

static bool
has_to_give_way(int pid, uint64 group, bool (*comes_first) (const Blocker *blocker))
{
	int			count;
	Blocker    *blockers = find_blockers(pid, &count);

	for (int i = 0; i < count; i++)
	{
		uint64		rival = group_of(blockers[i].vxid);

		if ((rival != 0 && rival < group) || comes_first(&blockers[i]))
			return true;
	}
	return false;
}

void
key_confirmations_settle(bool (*comes_first) (const Blocker *blocker))
{
	for (int id = 1; id <= MaxBackends; id++)
	{
		int			pid = (int) pg_atomic_read_u32(&slots[id].worker_pid);
		VirtualTransactionId vxid;
		uint64		group;

		if (pid == 0)
			continue;
		vxid = transaction_of(pid);
		group = VXID_BACKEND_ID(vxid) == id ? group_of(vxid) : 0;
		if (group != 0)
			pg_atomic_write_u32(&slots[id].giving_way, has_to_give_way(pid, group, comes_first) ?
								vxid.localTransactionId : InvalidLocalTransactionId);
	}
}
