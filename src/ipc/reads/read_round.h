/*
 * read_round.h
 *	  Linearizable reads between client backends and the consensus worker: rounds that confirm a read index, and who waits for which index.
 *
 * A reader is one slot of a fixed array, found by its backend id.  States in the order in which they occur, with what leaves each:
 *
 *	 IDLE		read_round_ask -> ASKED; read_round_await_index -> APPLYING, or DONE
 *	 ASKED		the consensus worker's round confirms an index -> APPLYING, or DONE if that is applied; it fails -> FAILED
 *	 APPLYING	the index is applied -> DONE
 *	 DONE, FAILED	the backend's next question
 *
 * All that ask while a round is in flight share the next one.  That begins after a few milliseconds at
 * the latest, so over a long link rounds overlap.  A round also answers the readers of earlier ones.
 *
 * Invariants
 *	 1. A round answers only those who had asked before the worker began it.
 *	 2. lowest_awaited is not above the index of any reader that is APPLYING.
 *	 3. A backend that leaves in the middle (an error, a cancel) leaves its slot linked: it costs a spurious wakeup, and the next owner of the
 *		slot begins by unlinking it.
 *
 * Locks: ReadRounds->mutex, a spinlock; latches are set after it is released.  Never taken together with another.
 */
#ifndef QUORUM_READ_ROUND_H
#define QUORUM_READ_ROUND_H

#include "postgres.h"

#include "base/util/shared_area.h"

typedef enum ReaderState
{
	READER_IDLE = 0,
	READER_ASKED,
	READER_APPLYING,
	READER_DONE,
	READER_FAILED
} ReaderState;

extern const SharedArea read_round_area;

/* ---- client backends; each has one question at a time ---- */

/* Asks for a read index, and to be woken (MyLatch) once that is applied. */
extern void read_round_ask(void);

/* A round whose answer the caller does not wait for.  It makes the leader send what it holds back for this node (consensus/core/thrifty.c). */
extern void read_round_ask_for_news(void);

/* As if a round had given this index.  Entries that are gathered for the apply worker are given to it now. */
extern void read_round_await_index(uint64 index);

/* The backend no longer waits for the answer. */
extern void read_round_leave(void);

/* *index: of a reader that is APPLYING or DONE. */
extern ReaderState read_round_poll(uint64 *index);

/* A hint, for any process: is that backend waiting to read?  See invariant 3. */
extern bool read_round_has_reader(int backend_id);

/* Counts a linearizable read of this backend; returns those of all backends since the server's start. */
extern void read_round_count_read(void);
extern uint64 read_round_total_reads(void);

/* Since when this node has had no quorum, in ms; 0 if it has one. */
extern uint64 read_round_ms_without_quorum(void);

/*
 * The node is asked to apply the log up to `index` without delay, because a session of another node
 * waits for that.  For any process.
 */
extern void read_round_hurry(uint64 index);

/* How many transactions with catalog changes the workers have committed (transaction/reads/replan.c). */
extern uint64 read_round_catalog_changes(void);

/* The same with the replicated transactions of this node's sessions. */
extern uint64 read_round_all_catalog_changes(void);
extern void read_round_note_catalog_change(bool is_of_worker);

/* ---- consensus worker ---- */

/* Worker started: whoever asked an earlier one is told that it failed. */
extern void read_round_reset(void);

/* A hint: is there somebody whom no round has been begun for? */
extern bool read_round_is_wanted(void);

/* When the round in flight stops holding up the next. */
extern uint64 read_round_deadline_ms(void);

/* Begins a round if somebody wants it; the number is the id of the core's read. */
extern bool read_round_begin(uint64 *number);
extern void read_round_finish(uint64 number, bool ok, uint64 read_index);

extern void read_round_note_quorum(bool has_quorum);

/* Entries are chosen, and the apply worker is told of them later; true: no, a reader waits for them.  Or: it has been told. */
extern bool read_round_gather_entries(void);
extern void read_round_gave_entries(void);

/* The consensus worker is about to start anew.  Until it can be back that is no lack of a quorum: readers wait for it. */
extern void read_round_note_restart(void);

/* ---- whoever passes the turn, and the consensus worker ---- */

/* Everything up to `index` is applied: wakes those who waited for that.  Costs one comparison if there are none. */
extern void read_round_applied(uint64 index);

#endif							/* QUORUM_READ_ROUND_H */
