/*
 * ddl_commit_locks.c
 *	  Decides which transactions with DDL may be confirmed at the same time; see the header.
 *
 * A replica confirms a transaction against the catalogs that it has at the request, and another one
 * may apply it only at the final entry.  Both get the same result if nothing that the statements read
 * changes in between.  They read the catalogs of their own database, the rows of the databases that
 * they name, and roles.  A role matters only if a statement runs as it or names it, if it has objects
 * or privileges in the database, or if such a role is a member of it.  Hence these locks:
 *
 *	 database	EXCLUSIVE to change it, SHARE to copy it
 *	 role		SHARE to use it.  EXCLUSIVE to change it, together with all its members, and with all
 *				databases in which one of those has objects or privileges
 *	 server		SHARE, or EXCLUSIVE for what is not known more exactly
 *
 * All DDL within one database is related.  PostgreSQL does not lock the functions, types, default
 * privileges and free names that a statement uses, so nothing shows that two statements commute.
 *
 * Locks: those above, which are heavyweight locks.  They are taken before the log locks of sequences
 * (transaction/capture/effects/sequence_commit.c).
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/stratnum.h"
#include "access/transam.h"
#include "catalog/pg_auth_members.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "catalog/pg_shdepend.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "utils/fmgroids.h"
#include "utils/snapmgr.h"

#include "base/catalog/instance.h"
#include "base/util/catalog_scan.h"
#include "base/util/compat.h"
#include "base/util/short_locks.h"
#include "transaction/commit/ddl_commit_locks.h"
#include "transaction/sessions/writer.h"

#define DDL_COMMIT_LOCK 0x5144	/* a sub-ID that PostgreSQL itself never locks */
#define WHOLE_SERVER InvalidOid /* in place of a database */
#define MOST_LOCKS 64			/* the server's lock table is not sized for many more */

typedef struct WantedLock
{
	Oid			catalog;
	Oid			object;
	LOCKMODE	mode;
} WantedLock;

typedef struct Scope
{
	bool		is_everything;
	int			count;
	WantedLock	locks[MOST_LOCKS];
} Scope;

static Scope noted;
static LocalTransactionId noted_by = InvalidLocalTransactionId;

/* ---- noting ---- */

static Scope *
own_scope(void)
{
	if (noted_by != LOCAL_XID(MyProc))
	{
		noted.is_everything = false;
		noted.count = 0;
	}
	noted_by = LOCAL_XID(MyProc);
	return &noted;
}

static bool
has_lock(const Scope *scope, Oid catalog, Oid object, LOCKMODE mode)
{
	for (int i = 0; i < scope->count; i++)
		if (scope->locks[i].catalog == catalog && scope->locks[i].object == object &&
			scope->locks[i].mode >= mode)
			return true;
	return false;
}

static void
add_lock(Scope *scope, Oid catalog, Oid object, LOCKMODE mode)
{
	if (!OidIsValid(object) || has_lock(scope, catalog, object, mode))
		return;
	if (scope->count == MOST_LOCKS)
		scope->is_everything = true;
	else
		scope->locks[scope->count++] = (WantedLock) {catalog, object, mode};
}

void
ddl_commit_changes_database(Oid database)
{
	add_lock(own_scope(), DatabaseRelationId, database, ExclusiveLock);
}

void
ddl_commit_uses_database(Oid database)
{
	add_lock(own_scope(), DatabaseRelationId, database, ShareLock);
}

void
ddl_commit_changes_role(Oid role)
{
	add_lock(own_scope(), AuthIdRelationId, role, ExclusiveLock);
}

void
ddl_commit_uses_role(Oid role)
{
	add_lock(own_scope(), AuthIdRelationId, role, ShareLock);
}

void
ddl_commit_changes_anything(void)
{
	own_scope()->is_everything = true;
}

/* ---- locking ---- */

/*
 * Adds the members and the databases that a change of the role affects.  The caller has locked the
 * role, so it gains no others before this transaction ends: their statements would have to name it.
 */
static void
add_affected(Scope *scope, Oid role)
{
	Snapshot	snapshot = snapshot_without_own_changes();
	ScanKeyData keys[2];
	ListCell   *cell;

	/* PostgreSQL records no dependencies on built-in roles. */
	scope->is_everything |= role < FirstNormalObjectId;
	foreach(cell, catalog_scan_by_oid(AuthMemRelationId, AuthMemRoleMemIndexId, snapshot,
									  Anum_pg_auth_members_roleid, role))
		add_lock(scope, AuthIdRelationId, ((Form_pg_auth_members) GETSTRUCT((HeapTuple) lfirst(cell)))->member,
				 ExclusiveLock);
	ScanKeyInit(&keys[0], Anum_pg_shdepend_refclassid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(AuthIdRelationId));
	ScanKeyInit(&keys[1], Anum_pg_shdepend_refobjid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(role));
	foreach(cell, catalog_scan(SharedDependRelationId, SharedDependReferenceIndexId, snapshot, 2, keys))
	{
		Form_pg_shdepend edge = (Form_pg_shdepend) GETSTRUCT((HeapTuple) lfirst(cell));

		add_lock(scope, DatabaseRelationId, edge->classid == DatabaseRelationId ? edge->objid : edge->dbid,
				 ExclusiveLock);
	}
	UnregisterSnapshot(snapshot);
}

/* One attempt.  The scope grows while it is locked, and the next attempt starts from the notes again. */
static void
lock_scope(void *argument)
{
	Scope	   *scope = argument;

	*scope = noted;
	for (int i = 0; i < scope->count && !scope->is_everything; i++)
	{
		const WantedLock *lock = &scope->locks[i];

		short_lock_shared_object(lock->catalog, lock->object, DDL_COMMIT_LOCK, lock->mode);
		if (lock->catalog == AuthIdRelationId && lock->mode == ExclusiveLock)
			add_affected(scope, lock->object);
	}
	short_lock_shared_object(DatabaseRelationId, WHOLE_SERVER, DDL_COMMIT_LOCK,
							 scope->is_everything ? ExclusiveLock : ShareLock);
	CHECK_FOR_INTERRUPTS();		/* the attempt's timeout may have fired as a lock was granted */
}

bool
ddl_commit_lock(void)
{
	Backoff		backoff = {.is_quiet = true};
	Scope		scope;
	Oid			database = InvalidOid;	/* the one that we queue for */

	/*
	 * With one replicated database there is little to gain.  In multi-primary mode,
	 * schema/locks/cluster_locks.c keeps other nodes out.
	 */
	if (!instance_is_replicated() || writer_is_multi_primary())
	{
		LockSharedObject(DatabaseRelationId, WHOLE_SERVER, DDL_COMMIT_LOCK, ExclusiveLock);
		return false;
	}
	if (own_scope()->count == 0)
		ddl_commit_changes_anything();
	if (has_lock(&noted, DatabaseRelationId, MyDatabaseId, ExclusiveLock))
		database = MyDatabaseId;

	/*
	 * Whoever queues after us for one database would have to wait for its holder anyway.  That is not
	 * so for the other locks: by waiting in their queues, or with some of them held, we would make
	 * unrelated DDL wait for a long confirmation.  So we try those only briefly, and wait with none.
	 */
	for (;;)
	{
		if (OidIsValid(database))
			LockSharedObject(DatabaseRelationId, database, DDL_COMMIT_LOCK, ExclusiveLock);
		if (short_locks_try(&backoff, lock_scope, &scope))
			return !scope.is_everything;
		if (OidIsValid(database))
			UnlockSharedObject(DatabaseRelationId, database, DDL_COMMIT_LOCK, ExclusiveLock);

		/* Queue for a database that was busy, or a stream of DDL there would never let us in. */
		if (backoff.mode == ExclusiveLock && backoff.tag.locktag_field2 == DatabaseRelationId &&
			backoff.tag.locktag_field3 != WHOLE_SERVER)
		{
			database = backoff.tag.locktag_field3;
			backoff.mode = NoLock;
		}
		short_locks_back_off(&backoff);
	}
}
