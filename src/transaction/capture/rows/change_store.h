/*
 * change_store.h
 *	  The current transaction's changes in capture order, kept in memory or, once they are large, in
 *	  a temporary file.  Runs in client backends.
 *
 * The changes form one byte stream.  Each is preceded by its length (u32, big-endian), which is
 * also the format of chunks (log/entries/chunk.h).  The stream is divided into runs: sequences of
 * changes that stay together when changes are reordered (change_order.h).  A statement that causes
 * no nested changes extends the previous run, so the list of runs stays short however many rows
 * there are.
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

	/* Moves this run before the given run and all later ones; CHANGE_RUN_STAYS if it does not move. */
	uint32		goes_before;
	bool		is_closed;		/* nothing may be added to it */
} ChangeRun;

/* The position to return to when a savepoint is rolled back. */
typedef struct ChangePlace
{
	uint32		run_count;
	uint32		change_count;
	uint64		length;
} ChangePlace;

extern void change_store_begin(void);	/* starts an empty store for this transaction */
extern void change_store_forget(void);	/* at the end of the transaction */

/*
 * To add a change, append it to the buffer that change_store_begin_change() returns, then call
 * change_store_end_change().  If `joins` is true, the change extends the last run if that is open.
 */
extern StringInfo change_store_begin_change(void);
extern void change_store_end_change(uint32 places_before, bool joins);

/* Returns the current end of the stream, and closes the last run. */
extern ChangePlace change_store_place(void);

/* Discards the changes added after that position.  Safe during an abort. */
extern void change_store_go_back(const ChangePlace *place);

extern uint32 change_store_run_count(void);
extern ChangeRun *change_store_run(uint32 number);
extern uint64 change_store_length(void);

/* Spills the stream to a temporary file, unless it is already in one. */
extern void change_store_move_to_file(void);
extern bool change_store_is_in_file(void);

/*
 * Appends all changes without their lengths, for a single log entry, and returns their number.
 * `order` is the order of the runs, or NULL for capture order.
 */
extern uint32 change_store_put_all(StringInfo payload, const uint32 *order);

/*
 * Read the stream with its runs in the given order.  Each call returns up to `size` bytes, and 0 at
 * the end. `order` must stay valid until then.
 */
extern void change_store_read_begin(const uint32 *order);
extern Size change_store_read(char *buffer, Size size);

/*
 * Goes on in the given order, after a part was read in capture order.  Returns false if that order
 * does not begin with this part.
 */
extern bool change_store_read_on(const uint32 *order);

/* Call before commit, which warns about open files.  An abort closes the file automatically. */
extern void change_store_close_file(void);

#endif							/* QUORUM_CHANGE_STORE_H */
