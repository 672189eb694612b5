/*
 * change_store.h
 *	  What the current transaction has changed, in the order of capture: in memory, and once that is much in a temporary file.  Process: client backend.
 *
 * The changes are one stream of bytes, each with its length (u32, big endian) before it, as it travels in pieces (log/entries/piece.h).  Over the stream goes a list
 * of *runs*: changes that follow each other whatever comes between other ones (change_order.h).  A statement that makes no others change anything adds to the
 * run before it, so the list is short however many rows there are.
 */
#ifndef QUORUM_CHANGE_STORE_H
#define QUORUM_CHANGE_STORE_H

#include "postgres.h"

#include "lib/stringinfo.h"

#define CHANGE_RUN_STAYS PG_UINT32_MAX

typedef struct ChangeRun
{
	uint64		offset;			/* in the stream */
	uint64		length;
	uint32		places_before;	/* change_order.h */
	uint32		goes_before;	/* it stands before that run and all that came since; CHANGE_RUN_STAYS: where it is */
	bool		is_closed;		/* nothing may be added to it */
} ChangeRun;

/* Where to go back to when a savepoint is rolled back. */
typedef struct ChangePlace
{
	uint32		run_count;
	uint32		change_count;
	uint64		length;
} ChangePlace;

extern void change_store_begin(void);	/* empty; lives as long as the transaction */
extern void change_store_forget(void);	/* at its end */

/* Puts a change in: appends it to what begin returns, and ends it.  `joins`: it belongs to the run before it, if that is open. */
extern StringInfo change_store_begin_change(void);
extern void change_store_end_change(uint32 places_before, bool joins);

/* What was put in so far; nothing that follows joins it. */
extern ChangePlace change_store_place(void);

/* Forgets what was put in since.  Safe in an abort. */
extern void change_store_go_back(const ChangePlace *place);

extern uint32 change_store_run_count(void);
extern ChangeRun *change_store_run(uint32 number);
extern uint64 change_store_length(void);

/* Out of memory, if all of it is there. */
extern void change_store_move_to_file(void);
extern bool change_store_is_in_file(void);

/* The changes without their lengths, for an entry that holds them all; returns their number.  order: of the runs; NULL: as they were put in. */
extern uint32 change_store_put_all(StringInfo payload, const uint32 *order);

/* The stream in the order of the runs: up to `size` bytes each time, 0 at its end.  `order` is used until then. */
extern void change_store_read_begin(const uint32 *order);
extern Size change_store_read(char *buffer, Size size);

/* Before the commit, which complains of files that are open; an abort closes it by itself. */
extern void change_store_close_file(void);

#endif							/* QUORUM_CHANGE_STORE_H */
