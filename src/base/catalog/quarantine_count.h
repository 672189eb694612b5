/*
 * quarantine_count.h
 *	  Adds up the quarantined tables of all replicated databases, for QuorumShmem->quarantined_tables
 *	  and QuorumShmem->quarantine.  Process: workers, inside a transaction.
 */
#ifndef QUORUM_QUARANTINE_COUNT_H
#define QUORUM_QUARANTINE_COUNT_H

#include "postgres.h"

#include "base/util/shared_area.h"

/* This database has that many.  The text names them, and is NULL if there are none. */
extern void quarantine_count_set(uint32 count, const char *text);

/* Leaves out the databases that are no longer replicated. */
extern void quarantine_count_prune(void);

extern const SharedArea quarantine_count_area;

#endif							/* QUORUM_QUARANTINE_COUNT_H */
