/*
 * unlogged_tables.c
 *	  Empties unlogged tables at a failover; see the header.
 *
 * A file records that another node has been the primary since this one was.  While it exists, the
 * first entry of this node's own leader term empties the tables, before the node takes a write.  A
 * primary that is elected again, after a clean restart for example, keeps its rows.
 *
 * The tables are also emptied when the file is created.  So a former primary does not show old rows
 * to readers, and a failover rarely finds any: only those that were written on the replica, or that
 * it had when a table became unlogged.
 *
 * At both moments, the tagged databases are only marked (transaction/sessions/stale_rows.h).
 *
 * Locks: ACCESS EXCLUSIVE on the tables that are not empty.
 */
#include "postgres.h"

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include "access/xact.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "storage/sinvaladt.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "base/catalog/instance.h"
#include "base/catalog/replicated_schemas.h"
#include "base/node/shmem.h"
#include "base/node/worker_type.h"
#include "base/node/workers.h"
#include "base/util/compat.h"
#include "base/util/own_locks.h"
#include "base/util/relation_name.h"
#include "base/util/wait.h"
#include "base/util/worker_step.h"
#include "ipc/proposals/leader_term.h"
#include "ipc/proposals/turn.h"
#include "replica/apply/databases/unlogged_tables.h"
#include "replica/apply/locks/lock_checks.h"
#include "tables/apply_internal.h"
#include "transaction/sessions/stale_rows.h"

#define MARKER_PATH QUORUM_DIRECTORY "/other_primary"
#define LOCK_POLL_MS 10

static bool marker_is_known = false;
static bool marker_exists = false;
static bool wants_emptying = false;
static uint64 own_term = 0;		/* the marker goes once this index is applied; 0: it stays */

/* ---- the tables ---- */

/* Like a crash, this fires no triggers and ignores foreign keys. */
static void
empty_table(Oid relid)
{
	LockRelationOid(relid, AccessExclusiveLock);
	if (!table_is_emptied_at_failover(relid))
		return;					/* dropped or changed meanwhile */
	ereport(LOG,
			(errmsg("emptying unlogged table %s",
					qualified_name_of(relid)),
			 errdetail("Another node is or has been the primary.")));
	table_apply_renew(relid);
}

static void
empty_tables(void)
{
	ListCell   *cell;

	stale_rows_mark_databases();
	foreach(cell, unlogged_tables_with_rows())
		empty_table(lfirst_oid(cell));
}

/* ---- the marker ---- */

static bool
has_marker(void)
{
	if (!marker_is_known)
		marker_exists = access(MARKER_PATH, F_OK) == 0;
	marker_is_known = true;
	return marker_exists;
}

static void
note_other_primary(void)
{
	int			file;

	/* An own term that was applied a moment ago has not removed the marker yet. */
	own_term = 0;
	if (has_marker())
		return;
	file = BasicOpenFile(MARKER_PATH, O_WRONLY | O_CREAT);
	if (file < 0)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not create file \"%s\": %m", MARKER_PATH)));
	close(file);
	fsync_fname(QUORUM_DIRECTORY, true);
	marker_exists = wants_emptying = true;
}

static void
remove_marker(void)
{
	if (unlink(MARKER_PATH) != 0 && errno != ENOENT)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not remove file \"%s\": %m", MARKER_PATH)));
	fsync_fname(QUORUM_DIRECTORY, true);
	marker_exists = false;
	own_term = 0;
}

/* ---- the apply worker ---- */

/* Such an entry changes nothing, and writes one key; see ipc/proposals/leader_term.h. */
static bool
begins_term(const WriteSetReader *entry)
{
	WriteSetHeader header;		/* the reader's own has no keys */
	uint8		key[CERTIFIER_KEY_BYTES];

	if (entry->header.change_count != 0 || entry->header.key_count != 1 ||
		!writeset_peek_header(entry->data.data, entry->data.len, &header))
		return false;
	certifier_put_key(key, LEADER_TERM_KEY, CERTIFIER_TABLE_ROW_EXCLUSIVE, 0);
	return memcmp(header.keys, key, sizeof(key)) == 0;
}

void
unlogged_tables_note_entry(const WriteSetReader *entry, uint64 index, bool is_own)
{
	if (!begins_term(entry))
		return;
	if (!is_own)
		note_other_primary();
	else if (has_marker())
	{
		empty_tables();
		wants_emptying = false;
		own_term = index;
	}
}

static bool
other_node_leads(void)
{
	uint32		leader_id;

	LWLockAcquire(QuorumShmem->lock, LW_SHARED);
	leader_id = QuorumShmem->status.leader_id;
	LWLockRelease(QuorumShmem->lock);
	return leader_id != 0 && leader_id != shmem_node_id();
}

void
unlogged_tables_follow(bool is_about_to_copy)
{
	if (own_term != 0 && turn_applied_index() >= own_term)
		remove_marker();

	/* A copy skips the first entry of the other node's term, and pg_quorum 1.1 may have applied it. */
	if (!has_marker() && leader_term_is_elsewhere() && (is_about_to_copy || other_node_leads()))
		note_other_primary();
	if (!wants_emptying)
		return;

	/* One attempt is enough, and a failure must not keep the node from a resync. */
	wants_emptying = false;
	lock_checks_start();
	worker_begin_transaction();
	empty_tables();
	worker_commit_transaction();
}

/* ---- the worker for a tagged database ---- */

/*
 * All new transactions of the database wait for this worker, and one of them may hold the lock.  So
 * clients that hold it are terminated, as they would be by a restart of a single server.
 */
static void
lock_table_by_force(Oid relid)
{
	LOCKTAG		tag;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, relid);
	while (!ConditionalLockRelationOid(relid, AccessExclusiveLock))
	{
		int			count;
		VirtualTransactionId *holders = GetLockConflicts(&tag, AccessExclusiveLock, &count);

		for (int i = 0; i < count; i++)
		{
			const PGPROC *process = BackendIdGetProc(VXID_BACKEND_ID(holders[i]));
			int			pid = process != NULL ? process->pid : 0;

			/* Another worker of ours may be applying an entry, and ends its transaction soon. */
			if (pid != 0 && !is_our_worker(pid))
				(void) kill(pid, SIGTERM);
		}
		pfree(holders);
		wait_a_moment(LOCK_POLL_MS, WAIT_TURN);
	}
}

void
quorum_unlogged_worker_main(Datum argument)
{
	ListCell   *cell;

	am_apply_worker = true;		/* the change of the catalogs is this node's own */
	worker_accept_signals();
	worker_connect();
	worker_begin_transaction();
	if (!stale_rows_lock())
	{
		worker_commit_transaction();
		return;
	}
	foreach(cell, unlogged_tables_with_rows())
	{
		lock_table_by_force(lfirst_oid(cell));
		empty_table(lfirst_oid(cell));
	}

	/* The mark must outlast the rows.  A crash in between empties the tables in any case. */
	worker_commit_transaction();
	stale_rows_unmark();
}

/* ---- client backends ---- */

/* A prepared transaction cannot be aborted, so its lock would keep this node from applying. */
pg_attribute_hot void
unlogged_tables_xact(XactEvent event)
{
	ListCell   *cell;

	if (event != XACT_EVENT_PRE_PREPARE || !in_quorum_database() || !database_capture_is_complete())
		return;
	foreach(cell, own_locks_list(NoLock))
		if (table_is_emptied_at_failover(lfirst_oid(cell)))
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("cannot PREPARE a transaction that has used unlogged table \"%s\"",
							get_rel_name(lfirst_oid(cell))),
					 errdetail("A failover empties the table, and the locks of a prepared "
							   "transaction could block that."),
					 errhint("Use COMMIT, or call quorum.keep_rows_local() for the table.")));
}
