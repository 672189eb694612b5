/*
 * oid_ranges.c
 *	  Moves the server's OID counter; see the header.
 *
 * Process: client backends and apply workers.  Locks: OidGenLock and log_state_lock, briefly.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/transam.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_class.h"
#include "catalog/pg_largeobject.h"
#include "common/pg_prng.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "storage/lwlock.h"
#include "utils/fmgroids.h"
#include "utils/snapmgr.h"

#include "base/catalog/instance.h"
#include "base/catalog/oid_ranges.h"
#include "base/node/shmem.h"
#include "base/node/workers.h"
#include "base/util/compat.h"
#include "base/util/file_bytes.h"
#include "base/util/internal_query.h"
#include "base/util/wal_flush.h"

/* A counter leaves the last OIDs of a block alone: other sessions use it too, during a statement. */
#define BLOCK_SIZE (1U << 18)
#define BLOCK_RESERVE (1U << 15)
#define ROUND_SIZE (BLOCK_SIZE * QUORUM_MAX_MEMBERS)

StaticAssertDecl((ROUND_SIZE & (ROUND_SIZE - 1)) == 0, "blocks must keep their owners at a wraparound");

/* A new counter moves here.  Some drivers take OIDs from 2^31 on for negative numbers. */
#define FIRST_SEPARATE_OID (1U << 28)
#define LAST_SEPARATE_OID (1U << 30)

/* A counter that is there already may be a copy of another node's, and moves on by this much. */
#define SHORTEST_MOVE (1U << 22)
#define LONGEST_MOVE (1U << 26)

/* Large objects up to this far above the counter are taken to be from a copy of that counter. */
#define LARGEST_LEAD (1U << 28)

/* Neither a physical copy nor a node that joins again has this file. */
#define MOVED_PATH QUORUM_DIRECTORY "/oid_counter_moved"

/* 0: not known yet, or this server is no member. */
static pg_atomic_uint32 *own_place = NULL;

static void
initialize_shared(void)
{
	pg_atomic_init_u32(own_place, 0);
}

const SharedArea oid_ranges_area = {
	.name = "pg_quorum OID ranges",
	.pointer = &own_place,
	.size = sizeof(pg_atomic_uint32),
	.initialize = initialize_shared
};

void
oid_ranges_publish(int place)
{
	pg_atomic_write_u32(own_place, (uint32) place);
}

/* The caller holds OidGenLock. */
static void
set_counter(Oid next)
{
	TransamVariables->nextOid = next;
	TransamVariables->oidCount = 0; /* so that the next OID logs the counter */
}

static Oid
random_between(Oid lowest, Oid highest)
{
	return (Oid) pg_prng_uint64_range(&pg_global_prng_state, lowest, highest);
}

/* ---- the long move ---- */

static void
leave_low_oids(void)
{
	LWLockAcquire(OidGenLock, LW_EXCLUSIVE);
	if (TransamVariables->nextOid < FIRST_SEPARATE_OID)
		set_counter(random_between(FIRST_SEPARATE_OID, LAST_SEPARATE_OID));
	LWLockRelease(OidGenLock);
}

/* The source of a clone has gone on from the same value.  Its large objects show how far. */
static void
pass_source(void)
{
	Oid			next = GetNewObjectId();
	const char *highest = internal_query_value(psprintf("SELECT max(oid) FROM pg_largeobject_metadata"
														" WHERE oid BETWEEN '%u' AND '%u'",
														next, next + LARGEST_LEAD), 0, NULL, NULL);

	LWLockAcquire(OidGenLock, LW_EXCLUSIVE);
	next = Max(TransamVariables->nextOid, highest != NULL ? atooid(highest) : InvalidOid);
	set_counter(next + random_between(SHORTEST_MOVE, LONGEST_MOVE));
	LWLockRelease(OidGenLock);
}

void
oid_ranges_start(void)
{
	StringInfoData nothing;

	if (access(MOVED_PATH, F_OK) == 0)
		return;
	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	leave_low_oids();
	pass_source();

	/* The move must be durable before the file says that it was made. */
	(void) GetNewObjectId();
	(void) wal_flush_all();
	initStringInfo(&nothing);
	LWLockAcquire(QuorumShmem->log_state_lock, LW_EXCLUSIVE);	/* leave_cluster() moves the directory */
	shmem_report_if_log_is_gone();
	file_replace(MOVED_PATH, MOVED_PATH ".tmp", &nothing);
	LWLockRelease(QuorumShmem->log_state_lock);
	PopActiveSnapshot();
	CommitTransactionCommand();
}

/* ---- blocks ---- */

/* How far the counter has to move to be in a block of that place. */
static Oid
distance_to_block(uint32 place)
{
	Oid			offset = (TransamVariables->nextOid - (place - 1) * BLOCK_SIZE) % ROUND_SIZE;

	return offset < BLOCK_SIZE - BLOCK_RESERVE ? 0 : ROUND_SIZE - offset;
}

static void
enter_own_block(void)
{
	uint32		place = pg_atomic_read_u32(own_place);

	/* A first look needs no lock, since the counter may move on afterwards in any case. */
	if (place == 0 || distance_to_block(place) == 0 || !in_quorum_database())
		return;
	LWLockAcquire(OidGenLock, LW_EXCLUSIVE);
	set_counter(TransamVariables->nextOid + distance_to_block(place));
	LWLockRelease(OidGenLock);
}

/*
 * The row type of a table is local, but must not have an OID that another node gives to a type.
 * Temporary tables are exempt, because there can be very many, and they do not last.
 */
static bool
may_create_type(Node *statement)
{
	switch (nodeTag(statement))
	{
		case T_CreateStmt:
			return ((CreateStmt *) statement)->relation->relpersistence != RELPERSISTENCE_TEMP;
		case T_CreateTableAsStmt:
			return ((CreateTableAsStmt *) statement)->into->rel->relpersistence != RELPERSISTENCE_TEMP;
		case T_AlterEnumStmt:
		case T_CompositeTypeStmt:
		case T_CreateDomainStmt:
		case T_CreateEnumStmt:
		case T_CreateForeignTableStmt:
		case T_CreateFunctionStmt:
		case T_CreateRangeStmt:
		case T_DefineStmt:
		case T_ViewStmt:
			return true;
		default:
			return false;
	}
}

/* Otherwise our own tables' row types would take the first OIDs, which another node's types have. */
static bool
creates_pg_quorum(Node *statement)
{
	return IsA(statement, CreateExtensionStmt) &&
		strcmp(((CreateExtensionStmt *) statement)->extname, "pg_quorum") == 0 &&
		!RecoveryInProgress() && superuser();
}

void
oid_ranges_utility(UtilityCall *call)
{
	Node	   *statement = call->statement->utilityStmt;

	if (creates_pg_quorum(statement))
		leave_low_oids();
	else if (may_create_type(statement))
		enter_own_block();
	utility_goes_on(call);
}

pg_attribute_hot void
oid_ranges_note_function(Oid function)
{
	if (function == F_LO_CREAT || function == F_LO_CREATE || function == F_LO_FROM_BYTEA ||
		function == F_LO_IMPORT_TEXT || function == F_LO_IMPORT_TEXT_OID)
		enter_own_block();
}

/* One statement may create many objects.  Apply takes their OIDs from the log. */
void
oid_ranges_note_access(ObjectAccessType access, Oid class_id)
{
	if (access == OAT_POST_CREATE && class_id == LargeObjectRelationId && !am_apply_worker)
		enter_own_block();
}
