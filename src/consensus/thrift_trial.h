/*
 * thrift_trial.h
 *	  Is it faster to ask a quorum first, or all members at once?  The leader tries both out.
 *
 * To ask a quorum first spares all nodes work, but a commit then waits for certain members, not for whoever is the fastest (core/thrift.c).  Which of the two counts for more
 * follows from the machines, from what they share, and from how much there is to do.
 *
 * Pure: no Postgres, no clock, no globals.  Process: consensus worker, tests.
 */
#ifndef QUORUM_THRIFT_TRIAL_H
#define QUORUM_THRIFT_TRIAL_H

#include <stdbool.h>
#include <stdint.h>

/* All zero at the beginning. */
typedef struct ThriftTrial
{
	int64_t		began_us;		/* the current window of time; commits and waited_us are of its beginning */
	uint64_t	commits;
	uint64_t	waited_us;
	bool		is_thrifty;		/* a quorum is asked first in it */
	bool		is_paused;		/* the one before had few commits */
	double		other_wait_us;	/* how long commits waited in the one before, if the two are a pair; 0: they are not */
	int			balance;		/* pairs that thrift has won, less those that it has lost, within bounds */
	int			rest;			/* so many windows until the next pair */
} ThriftTrial;

/* How many commits there have been, and how long all of them have waited in sum.  True: a quorum is to be asked first, until this is called again. */
extern bool thrift_trial_run(ThriftTrial *trial, int64_t now_us, uint64_t commits, uint64_t waited_us);

#endif							/* QUORUM_THRIFT_TRIAL_H */
