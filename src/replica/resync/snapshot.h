/*
 * snapshot.h
 *	  Copying the replicated tables from another node, when the log that would lead there is no longer held.
 *
 * The apply worker does it, in between of applying: whoever moves the applied index is one process, and meanwhile no local transaction may
 * (turn_suspend).  All of it is one local transaction, so nothing of it is ever seen half done.  Only a new node of a replicated schema or
 * database commits in steps, and refuses queries until the last (schema/dump/copy_steps.h).
 */
#ifndef QUORUM_SNAPSHOT_H
#define QUORUM_SNAPSHOT_H

#include "postgres.h"

#include "access/xact.h"

#include "base/node/shmem.h"
#include "ipc/apply/database_tasks.h"

/* A copy that resync.c asks for, although this node has the log. */
typedef struct SnapshotDemand
{
	uint64		index;			/* the copy must contain this entry; 0: only what is applied here */
	int			donor_count;
	uint32		donor_ids[QUORUM_MAX_MEMBERS];
	bool		may_drop_local_objects;
	void		(*before_commit) (void);	/* may be NULL */
} SnapshotDemand;

/* Is what this node needs next no longer held by the others, and all that it has applied?  Cheap. */
extern bool snapshot_is_due(void);

/*
 * One attempt.  Outside a transaction.  True: the tables are where the donor's were, and the consensus worker starts anew from there.  Errors are
 * raised with ERROR: after the caller has aborted it calls snapshot_after_error(), and the next attempt tries another donor.
 * False: it can't begin just now, and is to be tried again in a moment.
 *
 * `demand` is NULL if snapshot_is_due().  Otherwise this node keeps its own log, and the consensus worker
 * is not disturbed.
 */
extern bool snapshot_copy(const SnapshotDemand *demand);
extern void snapshot_after_error(int sqlerrcode, bool was_demanded);

/* After that: will the next attempt keep less of what this node has, and so perhaps succeed? */
extern bool snapshot_tries_another_way(void);

/*
 * A database worker's part of a copy of the instance (instance_copy.h).  Returns the database's new
 * position.  After an error the worker aborts and calls the second, which says whether to retry at once.
 */
extern uint64 snapshot_copy_database(const CopyOrder *order);
extern bool snapshot_after_database_error(int sqlerrcode);

/* At the start of the apply worker: its predecessor may have ended in the middle of a copy. */
extern void snapshot_reset(void);

/* All that a copy worker does.  The argument is the handle of the apply worker's queue of tables. */
extern void snapshot_work_for(uint32 handle);

/* Called by hooks.c at the events of each transaction. */
extern void snapshot_xact(XactEvent event);

#endif							/* QUORUM_SNAPSHOT_H */
