/*
 * input_reads.h
 *	  Deals with the tables that a type's input function queries.
 *
 * The other nodes run that function when they apply a row, and stop if it fails.  So it must find
 * there what it found when this node read the value back (log/rows/value_risk.h).  A table that is
 * not replicated is refused.  A replicated one is certified as read, so the transaction is rejected
 * if the table changes before the entry's place in the log.
 *
 * Process: client backend.
 */
#ifndef QUORUM_INPUT_READS_H
#define QUORUM_INPUT_READS_H

#include "postgres.h"

#include "base/util/hook_call.h"

/* A step of hooks.c. */
extern void input_reads_start(QueryCall *call);

#endif							/* QUORUM_INPUT_READS_H */
