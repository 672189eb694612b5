/*
 * sequence_place.h
 *	  Changes where a sequence is, by what it is, as one step: nobody draws a number in between.  Unlike setval() it leaves currval() and lastval() of the session as they are.
 *
 * Process: any with a database connection, inside a transaction.  Like setval() it is not taken back with that.
 */
#ifndef QUORUM_SEQUENCE_PLACE_H
#define QUORUM_SEQUENCE_PLACE_H

#include "postgres.h"

#include "access/xlogdefs.h"

typedef struct SequencePlace
{
	int64		value;			/* the last number that was drawn, or else the one to be drawn first */
	bool		is_called;		/* one was drawn */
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

/* Called with the sequence's page locked, so it only computes.  False: the place stays as it is. */
typedef bool (*SequenceChange) (SequencePlace *place, void *context);

/* Returns where the sequence is then.  The caller sees to it that this is within its bounds. */
extern SequencePlace sequence_place_change(Oid sequence, SequenceChange change, void *context);

/* Has this process drawn a value since ResetSequenceCaches()? */
extern bool sequence_nextval_was_called(void);

#endif							/* QUORUM_SEQUENCE_PLACE_H */
