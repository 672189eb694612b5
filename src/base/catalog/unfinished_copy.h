/*
 * unfinished_copy.h
 *	  The mark on a database whose initial sync has committed some of its steps, but not the last.
 *
 * The tables of such a database are missing, empty, or from different snapshots.  The mark is a
 * security label, so a physical backup or a standby has it too.
 *
 * A copy of a replicated instance commits one database after the other, so it marks the whole server
 * (replica/resync/instance_copy.h).  Every database then counts as unfinished.
 *
 * Process: any that is connected to the replicated database, inside a transaction.
 */
#ifndef QUORUM_UNFINISHED_COPY_H
#define QUORUM_UNFINISHED_COPY_H

#include "postgres.h"

#include "base/util/shared_area.h"

/* Cheap.  The first covers both marks, the second only that of this database. */
extern bool copy_is_unfinished(void);
extern bool copy_steps_are_unfinished(void);

extern void copy_mark_unfinished(void);
extern void copy_unmark(void);

/* Around the commit of the last step, in which the apply worker calls copy_unmark(). */
extern void copy_note_last_commit_begins(void);
extern void copy_note_last_commit_ended(void);

/* The copy is unfinished, or was when the active snapshot was taken.  Cheap. */
extern bool copy_is_unfinished_for_snapshot(void);

/* Raises an error if it is unfinished. */
extern void refuse_unfinished_copy(void);

extern bool instance_copy_is_unfinished(void);

/* The mark keeps the permission to drop local objects for the attempts that finish the copy. */
extern void instance_mark_unfinished(bool may_drop_local_objects);
extern bool instance_mark_allows_drops(void);

/* Replaces that mark with the highest position that the copy has given a database, unless it is 0. */
extern void instance_mark_copied(uint64 highest_index);

/* A position up to this one may come from a copy, and then this node's journal never had the entry. */
extern uint64 instance_copied_index(void);

extern const SharedArea unfinished_copy_area;

#endif							/* QUORUM_UNFINISHED_COPY_H */
