/*
 * copy_locks.c
 *	  Checks that the lock table is large enough for a copy in one transaction; see the header.
 *
 * Locks: ACCESS SHARE on catalogs.
 */
#include "postgres.h"

#include "access/twophase.h"
#include "miscadmin.h"
#include "storage/lock.h"

#include "base/catalog/replicated_tables.h"
#include "base/util/compat_settings.h"
#include "base/util/internal_query.h"
#include "schema/dump/copy_locks.h"

/*
 * The lock table has room for two holders of each lock, and may be able to use spare shared memory.
 * Then one transaction gets more than the nominal size, and a copy that fits must not be refused.
 */
#define USABLE_PERCENT (LOCK_TABLE_IS_FIXED ? 100 : 140)

/* The advice counts on that spare memory too, for the locks that the estimate leaves out. */
#define ADVICE_FACTOR (LOCK_TABLE_IS_FIXED ? 2 : 1)

/* Counts the objects that a query lists, with all that DROP would take along without CASCADE. */
static char *
query_for_parts(const char *objects)
{
	return psprintf("WITH RECURSIVE part (classid, objid) AS ((%s)"
					" UNION SELECT d.classid, d.objid FROM part AS p JOIN pg_catalog.pg_depend AS d"
					"  ON d.refclassid = p.classid AND d.refobjid = p.objid AND d.deptype IN ('a', 'i', 'e'))"
					" SELECT pg_catalog.count(*), pg_catalog.count(*)"
					"  FILTER (WHERE classid = 'pg_catalog.pg_class'::pg_catalog.regclass) FROM part", objects);
}

/* The peer role cannot read quorum.replicated_table, but each of its tables has this trigger. */
static const char tables_query[] = "SELECT 'pg_catalog.pg_class'::pg_catalog.regclass::pg_catalog.oid, tgrelid"
	" FROM pg_catalog.pg_trigger WHERE tgname = '" CAPTURE_TRIGGER_NAME "'";

void
copy_locks_ask_ahead(PeerConnection *peer)
{
	peer_send_ahead(peer, query_for_parts(tables_query), 0, NULL);
}

CopyLocks
copy_locks_ask(PeerConnection *peer)
{
	char	  **counts = peer_query(peer, query_for_parts(tables_query), 0, NULL)->rows[0];

	return (CopyLocks) {.objects = strtoi64(counts[0], NULL, 10), .relations = strtoi64(counts[1], NULL, 10)};
}

static void
check(const CopyLocks *locks, int64 dropped)
{
	int64		processes = (int64) MaxBackends + max_prepared_xacts;
	int64		needed = locks->relations + dropped;

	/* The advice also covers a replacement of the definitions, so that one restart is enough. */
	int64		advised = ADVICE_FACTOR * (locks->relations + Max(locks->objects, dropped)) / processes + 1;

	if (needed > max_locks_per_xact * processes * USABLE_PERCENT / 100)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("max_locks_per_transaction is too low to copy the replicated tables"),
				 errdetail("The copy is one transaction that takes at least %lld locks, and the lock "
						   "table is sized for %lld.",
						   (long long) needed, (long long) (max_locks_per_xact * processes)),
				 errhint("Set max_locks_per_transaction to at least %lld on this node and restart it, or "
						 "join from a new physical copy.", (long long) advised)));
}

void
copy_locks_check(const CopyLocks *locks)
{
	check(locks, 0);
}

void
copy_locks_check_drop(const CopyLocks *locks, const char *query, const char *schema_name)
{
	char	   *count = internal_query_value(query_for_parts(query), TEXT_PARAMETER(schema_name));

	check(locks, strtoi64(count, NULL, 10));
}
