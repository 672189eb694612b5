/*
 * prepared_commits.h
 *	  The list of this node's mixed transactions that are prepared, or about to be
 *	  (transaction/prepared/README).
 *
 * A backend owns its item until it ends the transaction or leaves it as an orphan.  From then on only
 * the apply worker changes the item (replica/apply/in_doubt/), except that others may supply its verdict.
 *
 * Locks: a spinlock of its own.
 */
#ifndef QUORUM_PREPARED_COMMITS_H
#define QUORUM_PREPARED_COMMITS_H

#include "postgres.h"

#include "access/transam.h"
#include "nodes/pg_list.h"
#include "port/atomics.h"
#include "storage/spin.h"

#include "base/util/shared_area.h"
#include "log/entries/chosen_log.h"

typedef enum CommitVerdict
{
	COMMIT_UNDECIDED = 0,
	COMMIT_ACCEPTED,
	COMMIT_REJECTED				/* no entry of it has taken effect, or ever will */
} CommitVerdict;

/* Its name as a prepared transaction holds the first four fields, so they survive a crash. */
typedef struct PreparedCommit
{
	FullTransactionId xid;		/* invalid: the place is free */
	uint64		cluster_id;
	PreparedId	id;				/* as in its entry */
	uint64		after_index;	/* its entry can only come after this one */
	bool		is_orphan;		/* its backend has abandoned it, or has crashed */

	/* Of an orphan.  The first verdict stands. */
	CommitVerdict verdict;
	uint64		log_index;		/* of the accepted entry; 0: not known */
	bool		is_urgent;		/* it must not wait for its turn */
} PreparedCommit;

typedef struct PreparedCommits
{
	slock_t		mutex;
	bool		are_recovered;	/* those from before the server's start are listed */
	pg_atomic_uint32 orphan_count;
	pg_atomic_uint32 blocks_apply;	/* set by the lock watcher */
	PreparedCommit places[FLEXIBLE_ARRAY_MEMBER];	/* max_prepared_xacts */
} PreparedCommits;

extern PreparedCommits *prepared_commits;
extern const SharedArea prepared_commits_area;

/* The name has room for GIDSIZE bytes. */
extern void prepared_commit_name(const PreparedCommit *commit, char *name);
extern bool prepared_commit_name_is_reserved(const char *name);

/* Returns NULL if the list is full. */
extern PreparedCommit *prepared_commit_add(const PreparedCommit *commit);
extern void prepared_commit_make_orphan(PreparedCommit *commit);

/* COMMIT PREPARED or ROLLBACK PREPARED, which never waits for a synchronous standby.  Frees the item. */
extern void prepared_commit_finish(PreparedCommit *commit, bool is_committed);
extern void prepared_commit_forget(PreparedCommit *commit);

/* The item of this backend's transaction, or NULL.  Only transaction/prepared/ sets it. */
extern PreparedCommit *own_prepared_commit;

/* Has the list any item?  And one that a backend still owns? */
extern bool prepared_commits_exist(void);
extern bool prepared_commits_have_backends(void);

/* ---- orphans ---- */

extern bool prepared_commits_have_orphans(void);

/* Returns copies of the orphans without a verdict. */
extern List *prepared_commits_list_undecided(void);

/* Returns false if there is no such orphan, or it has a verdict already. */
extern bool prepared_commit_decide(PreparedId id, CommitVerdict verdict, uint64 log_index);

/* Makes all orphans with a verdict urgent, and returns whether there are any. */
extern bool prepared_commits_hurry(void);

/* ---- apply worker ---- */

extern void prepared_commit_recover(const char *name);

/* The one that this entry belongs to, or NULL. */
extern PreparedCommit *prepared_commit_of_entry(const LogItem *item);

#endif							/* QUORUM_PREPARED_COMMITS_H */
