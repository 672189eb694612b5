/*
 * instance_copy.h
 *	  The part of a copy that concerns the roles and the tagged databases of a replicated instance.
 *
 * All is copied as of one snapshot of the donor (snapshot_send_instance.h), in this order:
 *
 *	1. One transaction marks the instance as unfinished, and makes the roles and the list of databases
 *	   those of the donor.  Obsolete roles stay, since they may still own objects.
 *	2. Each tagged database is copied by its database worker, as snapshot.c copies any database.
 *	3. The home database is copied.  Its commit drops the obsolete roles, moves the applied index, and
 *	   removes the mark.
 *
 * The result is what a crash of the donor would have left: some databases may be up to a round ahead
 * of the home database, and skip those entries (replica/apply/databases/rounds.h).  While the mark exists,
 * the node applies nothing, refuses queries on replicated tables, and repeats the copy until it succeeds.
 *
 * Process: the apply worker.
 */
#ifndef QUORUM_INSTANCE_COPY_H
#define QUORUM_INSTANCE_COPY_H

#include "postgres.h"

#include "ipc/apply/database_tasks.h"
#include "replica/resync/snapshot_internal.h"

typedef struct IncomingInstance
{
	uint32		snapshot_handle;
	List	   *databases;		/* DatabaseRecord, of DATABASE_CREATE */
	uint64		highest_index;	/* at which a database has been recorded */
} IncomingInstance;

/* Decodes the frame I, which was read last. */
extern IncomingInstance *instance_copy_receive(SnapshotReceiver *receiver);

/*
 * Before step 1.  Changes nothing, and raises the errors of the later steps that can be foreseen.  Commits
 * the current transaction, and returns in a new one.
 */
extern void instance_copy_check(const SnapshotReceiver *receiver, const IncomingInstance *instance);

/* Steps 1 and 2.  Commits the current transaction, and returns in a new one. */
extern void instance_copy_others(const SnapshotReceiver *receiver, IncomingInstance *instance);

/* In the last transaction of step 3, and after its commit. */
extern void instance_copy_unmark(const IncomingInstance *instance);
extern void instance_copy_note_commit(void);

/* Does the mark exist?  Cheap, and needs no transaction. */
extern bool instance_copy_is_pending(void);

/* Does it exist, and was the attempt that set it allowed to drop local objects?  Likewise. */
extern bool instance_copy_may_drop_local_objects(void);

/* At the start of the apply worker.  `lend` stands for database_task_run(). */
extern void instance_copy_init(TaskOutcome (*delegate) (void));

#endif							/* QUORUM_INSTANCE_COPY_H */
