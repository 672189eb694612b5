/*
 * skipped_entry.h
 *	  Has a majority agreed that an entry is to take no effect?  Process: apply worker.
 */
#ifndef QUORUM_SKIPPED_ENTRY_H
#define QUORUM_SKIPPED_ENTRY_H

#include "postgres.h"

/* Looks at what stands behind it in the log: for an entry that cannot be applied. */
extern bool skipped_entry_find(uint64 index, uint64 chosen_index);

#endif							/* QUORUM_SKIPPED_ENTRY_H */
