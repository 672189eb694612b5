/*
 * prepared_commits.c
 *	  See prepared_commits.h.
 */
#include "postgres.h"

#include "access/twophase.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_authid.h"
#include "miscadmin.h"

#include "base/node/shmem.h"
#include "base/util/require.h"
#include "ipc/proposals/prepared_commits.h"

#define NAME_PREFIX "pg_quorum."
#define NAME_FORMAT NAME_PREFIX "%llu.%llx.%u.%llx.%llu"

PreparedCommits *prepared_commits = NULL;
PreparedCommit *own_prepared_commit = NULL;

static Size
shared_size(void)
{
	return offsetof(PreparedCommits, places) + max_prepared_xacts * sizeof(PreparedCommit);
}

static void
initialize_shared(void)
{
	SpinLockInit(&prepared_commits->mutex);
	pg_atomic_init_u32(&prepared_commits->orphan_count, 0);
	pg_atomic_init_u32(&prepared_commits->blocks_apply, 0);
}

const SharedArea prepared_commits_area = {
	.name = "pg_quorum prepared commits",
	.pointer = &prepared_commits,
	.get_size = shared_size,
	.initialize = initialize_shared
};

void
prepared_commit_name(const PreparedCommit *commit, char *name)
{
	snprintf(name, GIDSIZE, NAME_FORMAT, (unsigned long long) U64FromFullTransactionId(commit->xid),
			 (unsigned long long) commit->cluster_id, commit->id.origin, (unsigned long long) commit->id.number,
			 (unsigned long long) commit->after_index);
}

bool
prepared_commit_name_is_reserved(const char *name)
{
	return strncmp(name, NAME_PREFIX, strlen(NAME_PREFIX)) == 0;
}

PreparedCommit *
prepared_commit_add(const PreparedCommit *commit)
{
	PreparedCommit *place = NULL;

	Assert(FullTransactionIdIsValid(commit->xid) && !commit->is_orphan);
	SpinLockAcquire(&prepared_commits->mutex);
	for (int i = 0; place == NULL && i < max_prepared_xacts; i++)
		if (!FullTransactionIdIsValid(prepared_commits->places[i].xid))
			place = &prepared_commits->places[i];
	if (place != NULL)
		*place = *commit;
	SpinLockRelease(&prepared_commits->mutex);
	return place;
}

void
prepared_commit_make_orphan(PreparedCommit *commit)
{
	Assert(!commit->is_orphan);
	pg_atomic_fetch_add_u32(&prepared_commits->orphan_count, 1);
	commit->is_orphan = true;
	shmem_wake_apply();
}

void
prepared_commit_forget(PreparedCommit *commit)
{
	if (commit->is_orphan)
		pg_atomic_fetch_sub_u32(&prepared_commits->orphan_count, 1);
	SpinLockAcquire(&prepared_commits->mutex);
	memset(commit, 0, sizeof(*commit));
	SpinLockRelease(&prepared_commits->mutex);
}

/*
 * The server would wait for a standby before it releases the locks, which apply may need.  The owner
 * is the bootstrap superuser.
 */
void
prepared_commit_finish(PreparedCommit *commit, bool is_committed)
{
	int			saved_level = synchronous_commit;
	char		name[GIDSIZE];
	Oid			user;
	int			context;

	prepared_commit_name(commit, name);
	GetUserIdAndSecContext(&user, &context);
	SetUserIdAndSecContext(BOOTSTRAP_SUPERUSERID, context);
	synchronous_commit = SYNCHRONOUS_COMMIT_LOCAL_FLUSH;
	PG_TRY();
	{
		FinishPreparedTransaction(name, is_committed);
	}
	PG_FINALLY();
	{
		synchronous_commit = saved_level;
		SetUserIdAndSecContext(user, context);
	}
	PG_END_TRY();

	/* The record is not one of the current transaction, whose commit would flush and wait for it. */
	if (is_committed)
		XactLastCommitEnd = XactLastRecEnd;
	XactLastRecEnd = InvalidXLogRecPtr;
	prepared_commit_forget(commit);
}

static bool
has_item(bool counts_orphans)
{
	bool		is_found = false;

	SpinLockAcquire(&prepared_commits->mutex);
	for (int i = 0; !is_found && i < max_prepared_xacts; i++)
		is_found = FullTransactionIdIsValid(prepared_commits->places[i].xid) &&
			(counts_orphans || !prepared_commits->places[i].is_orphan);
	SpinLockRelease(&prepared_commits->mutex);
	return is_found;
}

bool
prepared_commits_exist(void)
{
	return has_item(true);
}

bool
prepared_commits_have_backends(void)
{
	return has_item(false);
}

/* ---- orphans ---- */

bool
prepared_commits_have_orphans(void)
{
	return pg_atomic_read_u32(&prepared_commits->orphan_count) != 0;
}

List *
prepared_commits_list_undecided(void)
{
	List	   *undecided = NIL;

	for (int i = 0; i < max_prepared_xacts; i++)
	{
		PreparedCommit commit;

		SpinLockAcquire(&prepared_commits->mutex);
		commit = prepared_commits->places[i];
		SpinLockRelease(&prepared_commits->mutex);
		if (commit.is_orphan && commit.verdict == COMMIT_UNDECIDED)
			undecided = lappend(undecided, memcpy(palloc(sizeof(commit)), &commit, sizeof(commit)));
	}
	return undecided;
}

bool
prepared_commit_decide(PreparedId id, CommitVerdict verdict, uint64 log_index)
{
	bool		is_decided = false;

	Assert(verdict != COMMIT_UNDECIDED);
	SpinLockAcquire(&prepared_commits->mutex);
	for (int i = 0; !is_decided && i < max_prepared_xacts; i++)
	{
		PreparedCommit *commit = &prepared_commits->places[i];

		is_decided = commit->is_orphan && commit->verdict == COMMIT_UNDECIDED && commit->id.number == id.number;
		if (!is_decided)
			continue;
		commit->log_index = log_index;
		pg_write_barrier();		/* the apply worker reads without the lock */
		commit->verdict = verdict;
	}
	SpinLockRelease(&prepared_commits->mutex);
	return is_decided;
}

bool
prepared_commits_hurry(void)
{
	bool		has_any = false;

	SpinLockAcquire(&prepared_commits->mutex);
	for (int i = 0; i < max_prepared_xacts; i++)
		if (prepared_commits->places[i].verdict != COMMIT_UNDECIDED)
			prepared_commits->places[i].is_urgent = has_any = true;
	SpinLockRelease(&prepared_commits->mutex);
	return has_any;
}

/* ---- apply worker ---- */

void
prepared_commit_recover(const char *name)
{
	PreparedCommit commit = {0};
	PreparedCommit *place;
	unsigned long long xid;
	unsigned long long cluster_id;
	unsigned long long number;
	unsigned long long after_index;

	if (sscanf(name, NAME_FORMAT, &xid, &cluster_id, &commit.id.origin, &number, &after_index) != 5)
		return;
	commit.xid = FullTransactionIdFromU64(xid);
	commit.cluster_id = cluster_id;
	commit.id.number = number;
	commit.after_index = after_index;
	place = prepared_commit_add(&commit);
	Require(place != NULL);		/* the server has no more prepared transactions than the list has places */
	prepared_commit_make_orphan(place);
}

PreparedCommit *
prepared_commit_of_entry(const LogItem *item)
{
	PreparedId	id;

	if ((item->origin != QuorumShmem->identity.node_id && !prepared_commits_have_orphans()) ||
		!chosen_log_read_prepared_id(item, &id))
		return NULL;
	for (int i = 0; i < max_prepared_xacts; i++)
	{
		PreparedCommit *commit = &prepared_commits->places[i];

		if (commit->id.number == id.number && commit->id.origin == id.origin)
			return commit;
	}
	return NULL;
}
