/*
 * subscription_progress.c
 *	  Stores a subscription's progress together with its rows; see subscription_progress.h.
 *
 * Must never move a subscription backward.  Its worker may already be running again from the older
 * position.  It is then terminated, and restarts after the rows that this node has.
 *
 * Locks: as pg_replication_origin_advance().
 */
#include "postgres.h"

#include "catalog/pg_replication_origin.h"
#include "catalog/pg_type.h"
#include "libpq/pqformat.h"
#include "replication/origin.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"

#include "base/node/log_format.h"
#include "base/util/compat_replication.h"
#include "base/util/run_sql.h"
#include "log/entries/subscription_progress.h"

uint32
subscription_progress_put(StringInfo buffer)
{
	char	   *name;

	if (SESSION_ORIGIN == InvalidReplOriginId || SESSION_ORIGIN == DoNotReplicateId ||
		!node_has_started() || !replorigin_by_oid(SESSION_ORIGIN, true, &name))
		return 0;
	pq_sendbyte(buffer, WRITESET_SUBSCRIPTION);
	pq_sendint64(buffer, 0);	/* no table */
	pq_sendint64(buffer, SESSION_ORIGIN_LSN);
	writeset_put_text(buffer, name);
	return 1;
}

static void
end_worker(const char *origin_name)
{
	Oid			type = TEXTOID;
	Datum		name = CStringGetTextDatum(origin_name);

	(void) sql_execute("SELECT pg_terminate_backend(pid) FROM pg_stat_subscription"
					   " WHERE pid IS NOT NULL AND 'pg_' || subid = $1",
					   (SqlOptions) {.parameters = {1, &type, &name}});
}

void
subscription_progress_apply(WriteSetReader *reader, bool is_own)
{
	XLogRecPtr	reached = writeset_read_u64(reader);
	char	   *name = writeset_read_text(reader);
	ReplOriginId origin = is_own ? replorigin_by_name(name, true) : InvalidReplOriginId;

	if (origin == InvalidReplOriginId || replorigin_get_progress(origin, false) >= reached)
		return;
	end_worker(name);
	LockRelationOid(ReplicationOriginRelationId, RowExclusiveLock);

	/* Fails while the worker still runs; the entry is then retried. */
	replorigin_advance(origin, reached, InvalidXLogRecPtr, false, true);
}
