/*
 * recent_index.h
 *	  Remembers a read index and when it was valid, which bounds how stale this node's tables are.
 *
 * The consensus worker notes one from each read round, and from its lease.  The time is that at which
 * the round began, so the index covers every commit that was acknowledged before that time.
 *
 * Locks: a private spinlock.
 */
#ifndef QUORUM_RECENT_INDEX_H
#define QUORUM_RECENT_INDEX_H

#include "postgres.h"

#include "base/util/shared_area.h"

extern const SharedArea recent_index_area;

/* ---- consensus worker ---- */

extern void recent_index_begin_round(uint64 number);
extern void recent_index_finish_round(uint64 number, uint64 read_index);
extern void recent_index_note_lease(void);

/* The next worker may have another log. */
extern void recent_index_forget(void);

/* ---- client backends ---- */

/*
 * Has this node applied every commit that was acknowledged more than max_age_ms ago?  Never waits,
 * but asks for a round in the background once a tenth of that time has passed.
 */
extern bool recent_index_is_applied(int max_age_ms, uint64 *read_index);

#endif							/* QUORUM_RECENT_INDEX_H */
