/*
 * turn.h
 *	  The order of commits: which entries are applied, which may be committed now, where the position rows lie.
 *
 * Process: client backends, the consensus worker and the apply worker.  It shares the proposal queue's memory and its spinlock; the invariants stand in
 * proposal_queue.h.
 */
#ifndef QUORUM_TURN_H
#define QUORUM_TURN_H

#include "postgres.h"

#include "storage/itemptr.h"

#define COMMIT_WINDOW 64			/* so far behind applied_index may be committed; rows of quorum.position_ring */

/* `index`, the next one, is committed and visible here (or had nothing to do): lets those go that may go now. */
extern void turn_pass(uint64 index);
extern uint64 turn_applied_index(void);

/*
 * What somebody has seen who gets a lock now: of all entries up to there, those that had the lock are committed.  Those of transactions that are about to commit,
 * and do not need it, are among them.
 */
extern uint64 turn_seen_index(void);

/* Is there an entry that a backend of this node was to commit, and gave up, so that it is still to be performed?  A hint without the mutex. */
extern bool turn_lacks_given_up(void);

/* The log is readable up to here: chosen_index, which may be published a moment after a backend has committed its entry. */
extern uint64 turn_chosen_index(void);

/* Does a local backend own `index` (it is CHOSEN or GRANTED), or has it committed it ahead of others?  Then the apply worker leaves it alone. */
extern bool turn_is_owned(uint64 index);

/* Position row: its TID, valid once the apply worker has found it at start, and what it says. */
extern bool position_get_tid(ItemPointer tid);
extern void position_set_tid(const ItemPointerData *tid, uint64 index);

/* The same of a row of quorum.position_ring. */
extern void position_get_ring_tid(uint32 place, ItemPointer tid);
extern void position_set_ring_tid(uint32 place, const ItemPointerData *tid);

/*
 * Where a node's own transactions commit side by side, the position row is behind.  turn_is_recorded(): does it say at least `index`?  If not, the apply worker is asked
 * to put that right, which turn_take_record() tells it: the index that the row is to have; 0: nobody has asked.
 */
extern bool turn_is_recorded(uint64 index);
extern uint64 turn_take_record(void);

/* Start of the apply worker, before turn_set_applied(): how far behind the applied index may be committed, 1 or COMMIT_WINDOW, and what already is. */
extern void turn_set_window(int commit_window);
extern void turn_found_committed(uint64 index);

/* Start of the apply worker: what the position rows say.  Or the tables were replaced: what had been committed behind that index is gone. */
extern void turn_set_applied(uint64 applied_index);
extern void turn_replace_applied(uint64 applied_index);
extern uint64 turn_index_of_position(uint64 position_index);	/* how far the tables are, by the row's index: further, if nothing took effect since */

/* The node has left its cluster: as after the start of the server.  No worker may be at work. */
extern void turn_forget(void);
extern bool turn_is_initialised(void);

/*
 * The tables are about to be replaced by those of another node: until turn_resume() no local transaction may commit, and none is
 * proposed.  Those that have proposed can never commit any more, and are told to give up (08007).  False: one is committing just now.
 * Only the apply worker calls these two.
 */
extern bool turn_suspend(void);
extern void turn_resume(void);
extern bool turn_is_suspended(void);

/* ---- for exact_snapshot.c ---- */

/* What is known of the transaction of one entry. */
typedef struct LocalCommit
{
	TransactionId xid;			/* invalid: no backend commits it.  Frozen: it was there at the start */
	bool		in_doubt;		/* it has raised an error, and may have aborted */
} LocalCommit;

#define LOCAL_COMMITS 256

/* Do entries of this node commit side by side? */
extern bool turn_is_shared(void);

/* The last that a backend was let commit; a hint without the mutex.  And the last that one has committed. */
extern uint64 turn_highest_granted(void);
extern uint64 turn_highest_committed(void);

/*
 * Up to where clients of this node may have been told of entries that a new snapshot lacks: those of other nodes, those that a backend gave up after they were chosen, and what
 * turn_note_told() was called for.  And those that a backend was let commit: its commit
 * may be visible already.  Of those that wait for their turn nobody has heard.  Without the mutex: whoever was told something before the call is covered.
 */
extern uint64 turn_told_index(void);
extern void turn_note_told(uint64 index);

/* Fills in the entries after `after_index`, up to the last that was granted.  Returns their number; -1: more than LOCAL_COMMITS. */
extern int	turn_list_commits(uint64 after_index, LocalCommit *commits);

/* Between these calls, entries after turn_highest_granted() commit one by one, in log order. */
extern void turn_hold_order(void);
extern void turn_release_order(void);

/* ---- consensus worker ---- */

/* Returns true if entries wait for the apply worker; the caller is to wake it, at once or with more of them together. */
extern bool publish_chosen_index(uint64 index);

#endif							/* QUORUM_TURN_H */
