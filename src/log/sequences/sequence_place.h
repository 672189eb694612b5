/*
 * sequence_place.h
 *	  Reads and changes a sequence's position atomically, so that no nextval() can intervene.
 *	  Unlike setval(), this does not affect the session's currval() and lastval().
 *
 * Process: any with a database connection, inside a transaction.  As with setval(), a rollback does
 * not undo the change.
 */
#ifndef QUORUM_SEQUENCE_PLACE_H
#define QUORUM_SEQUENCE_PLACE_H

#include "postgres.h"

#include "access/xlogdefs.h"

typedef struct SequencePlace
{
	int64		value;			/* the last value returned, or else the first to be returned */
	bool		is_called;		/* whether `value` has been returned */
} SequencePlace;

typedef struct SequenceState
{
	SequencePlace place;
	int64		logged_ahead;	/* how many further values the last WAL record covers */
	XLogRecPtr	lsn;			/* the end of that record; invalid if the sequence is not logged */
	Oid			file;			/* relfilenode */
} SequenceState;

/* Needs no privilege, and holds ACCESS SHARE only while it reads.  False: it has been dropped. */
extern bool sequence_state_read(Oid sequence, SequenceState *state);

/* Runs with the sequence's page locked, so it may only compute.  Returns false for no change. */
typedef bool (*SequenceChange) (SequencePlace *place, void *context);

/* Returns the new position.  The callback must keep it within the sequence's bounds. */
extern SequencePlace sequence_place_change(Oid sequence, SequenceChange change, void *context);

/* Has this process called nextval() since ResetSequenceCaches()? */
extern bool sequence_nextval_was_called(void);

#endif							/* QUORUM_SEQUENCE_PLACE_H */
