/*
 * database_state.c
 *	  The copy in shared memory of whether the database is replicated; see the header.
 *
 * Locks: two heavyweight locks on the role with OID 0, which stands for all roles.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "port/atomics.h"
#include "storage/lmgr.h"

#include "base/catalog/database_state.h"
#include "base/catalog/instance.h"
#include "base/catalog/replicated_schemas.h"
#include "base/node/identity.h"
#include "base/node/shmem.h"

static pg_atomic_uint32 *shared = NULL;
static bool may_have_changed = false;
static DatabaseState committing = DATABASE_UNKNOWN;

static DatabaseState
read_catalogs(void)
{
	if (!database_is_replicated())
		return DATABASE_NOT_REPLICATED;
	return database_capture_is_complete() ? DATABASE_COMPLETE : DATABASE_INCOMPLETE;
}

DatabaseState
database_state(void)
{
	DatabaseState state = (DatabaseState) pg_atomic_read_u32(shared);

	/* The apply worker does not look before the node is a member. */
	return state == DATABASE_UNKNOWN && !identity_exists() ? DATABASE_NOT_REPLICATED : state;
}

bool
server_is_independent(void)
{
	DatabaseState state = database_state();
	NodeIdentity identity;

	/* A witness replicates no database, but is not meant to have data either. */
	shmem_get_identity(&identity);
	return state != DATABASE_COMPLETE && state != DATABASE_INCOMPLETE && !identity.is_witness;
}

void
database_state_lock(LOCKMODE mode)
{
	LockSharedObject(AuthIdRelationId, InvalidOid, 0, mode);
}

void
database_state_lock_commits(LOCKMODE mode)
{
	LockSharedObject(AuthIdRelationId, InvalidOid, 1, mode);
}

void
database_state_initialize(void)
{
	uint32		expected = DATABASE_UNKNOWN;

	/* What a backend has published meanwhile is newer. */
	if (in_home_database())
		(void) pg_atomic_compare_exchange_u32(shared, &expected, read_catalogs());
}

void
database_state_publish_at_commit(void)
{
	may_have_changed = in_home_database();
}

bool
database_state_is_changing(void)
{
	return may_have_changed && read_catalogs() != database_state();
}

/* The locks of the transaction are released after XACT_EVENT_COMMIT. */
pg_attribute_hot void
database_state_xact(XactEvent event)
{
	if (!may_have_changed)
		return;
	if (event == XACT_EVENT_PRE_COMMIT)
	{
		committing = read_catalogs();
		return;
	}
	if (event == XACT_EVENT_COMMIT)
		pg_atomic_write_u32(shared, committing);
	may_have_changed = false;
}

static void
initialize_shared(void)
{
	pg_atomic_init_u32(shared, DATABASE_UNKNOWN);
}

const SharedArea database_state_area = {
	.name = "pg_quorum database state",
	.pointer = &shared,
	.size = sizeof(pg_atomic_uint32),
	.initialize = initialize_shared
};
