/*
 * pinned_catalog.h
 *	  Lets a read-only transaction see the system catalogs as of its snapshot.
 *
 * PostgreSQL normally reads the catalogs as they are now, so a long reader must keep DDL out with
 * locks.  A donor must not do that.  Instead it installs its transaction snapshot as the "historic
 * snapshot" of logical decoding.  From then on the relation cache, the type output functions and
 * pg_get_*def() all describe the database as the snapshot sees it, whatever DDL commits meanwhile.
 *
 * Two rules follow for such a transaction:
 *	1. It needs no lock between its statements, and gives all of them back.
 *	2. The pinned catalogs may name a file that TRUNCATE, a rewrite or DROP has removed, and such a
 *	   file can read as empty.  So a file counts only if pinned_file_is_readable() says so, either
 *	   under a lock before it is read, or afterwards.
 *
 * Process: the backends of a donor, and that of the pg_dump which it runs; both ends of the periodic
 * comparison of definitions.
 */
#ifndef QUORUM_PINNED_CATALOG_H
#define QUORUM_PINNED_CATALOG_H

#include "postgres.h"

#include "access/xact.h"
#include "executor/execdesc.h"
#include "utils/snapshot.h"

#include "base/util/compat.h"
#include "base/util/hook_call.h"

/* NULL unless the catalogs are pinned.  A variable, because every query looks at it. */
extern Snapshot pinned_snapshot;

static inline bool
catalog_is_pinned(void)
{
	return pinned_snapshot != NULL;
}

/* Until the transaction ends; it must be REPEATABLE READ and READ ONLY.  May be repeated. */
extern void catalog_pin(void);

/* For a look at the present.  No user relation may be open. */
extern void catalog_unpin(void);

/* Replaces GetLatestSnapshot() in code that reads catalogs and may run while they are pinned. */
extern Snapshot latest_or_pinned_snapshot(void);

/* Has this transaction run SET TRANSACTION SNAPSHOT? */
extern bool snapshot_was_imported(void);

/* The identifier, if the statement is SET TRANSACTION SNAPSHOT; otherwise NULL. */
extern const char *snapshot_named_by(const Node *statement);

/* Does the relation still have the file that the pinned catalogs name? */
extern bool pinned_file_is_current(Oid relid);

/* Rule 2: that, or the file is kept for this node's copies (kept_files.h). */
extern bool pinned_file_is_readable(Oid relid);

/* The same for the system catalogs themselves, which VACUUM FULL rewrites.  Raises 40001. */
extern void pinned_catalog_check_files(void);

/* That, and the same for the extension's tables, such as the list of replicated tables. */
extern void pinned_catalog_check_own_files(void);

/* Raises 40001, for a table whose file is no longer the snapshot's. */
pg_noreturn extern void pinned_catalog_report_rewritten(Oid relid);

/* Was a row of this catalog inserted, updated or deleted after the snapshot was taken? */
extern bool pinned_catalog_has_changed(Oid catalog_id);

/* Raises 40001, which tells the receiver to take a new snapshot. */
pg_noreturn extern void pinned_catalog_report_change(const char *detail);

/* Rule 1.  The hooks call it after each statement; a long one may call it while nothing is open. */
extern void pinned_catalog_release_locks(void);

/* Hooks. */
extern void pinned_catalog_utility(UtilityCall *call);
extern void pinned_catalog_after_run(const QueryDesc *query);

/* Called by hooks.c at the events of each transaction. */
extern void pinned_catalog_xact(XactEvent event);

#endif							/* QUORUM_PINNED_CATALOG_H */
