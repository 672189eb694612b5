/*
 * maintenance.c
 *	  A flag per backend: it is at maintenance that would have to be begun anew if it were aborted.
 *
 * Each backend writes its own flag, the lock watcher reads them.  Must never wait.  Locks: none.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "port/atomics.h"
#include "storage/shmem.h"

#include "base/node/maintenance.h"
#include "base/util/monotonic_clock.h"

/* When each flag expires, by monotonic_us().  [MaxBackends + 1]: backend ids start at 1. */
static pg_atomic_uint64 *flags = NULL;

static Size
shared_size(void)
{
	return MAXALIGN(mul_size(MaxBackends + 1, sizeof(pg_atomic_uint64)));
}

static void
initialize(void)
{
	for (int i = 0; i <= MaxBackends; i++)
		pg_atomic_init_u64(&flags[i], 0);
}

const SharedArea maintenance_area = {
	.name = "pg_quorum maintenance",
	.pointer = &flags,
	.get_size = shared_size,
	.initialize = initialize
};

static void
set_until(int64 expiry_us)
{
	if (MyBackendId == InvalidBackendId)
		return;
	pg_atomic_write_u64(&flags[MyBackendId], expiry_us);
	pg_memory_barrier();
}

void
maintenance_set(bool is_maintenance)
{
	set_until(is_maintenance ? PG_INT64_MAX : 0);
}

void
maintenance_expire_in(int ms)
{
	set_until(monotonic_us() + (int64) ms * 1000);
}

bool
maintenance_is_under_way(BackendId backend_id)
{
	return backend_id > 0 && backend_id <= MaxBackends &&
		monotonic_us() < (int64) pg_atomic_read_u64(&flags[backend_id]);
}
