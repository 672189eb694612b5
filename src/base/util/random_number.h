/*
 * random_number.h
 *	  Random numbers for identifiers that must not repeat, also between nodes and restarts.
 */
#ifndef QUORUM_RANDOM_NUMBER_H
#define QUORUM_RANDOM_NUMBER_H

#include "postgres.h"

/* Never 0.  Not for the postmaster, whose children would inherit the same numbers. */
extern uint64 random_number(void);

#endif							/* QUORUM_RANDOM_NUMBER_H */
