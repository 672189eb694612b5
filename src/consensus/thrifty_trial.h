/*
 * thrifty_trial.h
 *	  Measures on the leader whether a thrifty quorum is faster than asking all members at once.
 *
 * A thrifty quorum saves work on all nodes, but a commit then waits for particular members instead
 * of the fastest ones (core/thrifty.c).  Which effect dominates depends on the machines, the
 * resources that they share, and the load.
 *
 * Pure: no Postgres, no clock, no globals.  Process: consensus worker, tests.
 */
#ifndef QUORUM_THRIFTY_TRIAL_H
#define QUORUM_THRIFTY_TRIAL_H

#include <stdbool.h>
#include <stdint.h>

/* Initialize to zeros. */
typedef struct ThriftyTrial
{
	int64_t		began_us;		/* start of the current window, and the totals at that time */
	uint64_t	commits;
	uint64_t	waited_us;
	bool		is_thrifty;		/* the current window uses a thrifty quorum */
	bool		is_paused;		/* the previous window had few commits */
	double		other_wait_us;	/* mean wait in the first window of this pair, or 0 */
	int			balance;		/* thrift's wins minus its losses, within bounds */
	int			rest;			/* windows until the next pair */
} ThriftyTrial;

/*
 * Takes running totals of commits and of their wait time.  Returns true if a thrifty quorum should
 * be used until the next call.
 */
extern bool thrifty_trial_run(ThriftyTrial *trial, int64_t now_us, uint64_t commits, uint64_t waited_us);

#endif							/* QUORUM_THRIFTY_TRIAL_H */
