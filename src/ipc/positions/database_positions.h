/*
 * database_positions.h
 *	  What shared memory knows about the positions of tagged databases (base/catalog/instance.h).
 *
 * Each database has its own position rows (position.h), which cover its own entries.  The rows of
 * the home database move last, so they are a lower bound for all databases.
 */
#ifndef QUORUM_DATABASE_POSITIONS_H
#define QUORUM_DATABASE_POSITIONS_H

#include "postgres.h"

#include "storage/itemptr.h"

#include "base/util/shared_area.h"

/* The most entries of a round (replica/apply/databases/rounds.h): usually, and in a backlog of cheap ones. */
#define ROUND_ENTRIES 1024
#define LONG_ROUND_ENTRIES 16384

/* The apply worker notes where a round of more than ROUND_ENTRIES ends, before it is applied. */
extern void note_long_round(uint64 last_index);

/* The transaction that has applied this entry in a tagged database applied none this far before it. */
extern uint64 round_span_at(uint64 index);

/*
 * The last entry of a tagged database that has been delivered since the server started, or 0.  The
 * consensus worker notes it before it publishes the index.
 */
extern uint64 last_tagged_index(void);
extern void note_tagged_index(uint64 index);

/* The highest position that a tagged database had when the server started, or 0. */
extern uint64 highest_position_at_start(void);
extern void set_highest_position_at_start(uint64 index);

/*
 * Where a row of this tagged database was last seen: a row of the ring, or with place COMMIT_WINDOW
 * the position row.  It is only a hint, which may be invalid or come from another database.
 */
extern ItemPointerData database_position_hint(uint32 place);
extern void database_position_set_hint(uint32 place, const ItemPointerData *tid);

extern const SharedArea database_positions_area;

#endif							/* QUORUM_DATABASE_POSITIONS_H */
