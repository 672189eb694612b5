/*
 * locks.h
 *	  The rule by which a lock expires, for the other coordination services.
 */
#ifndef QUORUM_LOCKS_H
#define QUORUM_LOCKS_H

#include "postgres.h"

#include "access/htup.h"
#include "access/tupdesc.h"

/* How long this row of quorum.lease still lives; if negative, how long ago it expired. */
extern int64 lock_left_ms(HeapTuple row, TupleDesc descriptor);

#endif							/* QUORUM_LOCKS_H */
