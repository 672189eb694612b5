/*
 * skipped_entry.h
 *	  Checks whether a majority has agreed to skip an entry.  Runs in the apply worker.
 */
#ifndef QUORUM_SKIPPED_ENTRY_H
#define QUORUM_SKIPPED_ENTRY_H

#include "postgres.h"

/* For an entry that cannot be applied: searches the later entries for a decision to skip it. */
extern bool skipped_entry_find(uint64 index, uint64 chosen_index);

#endif							/* QUORUM_SKIPPED_ENTRY_H */
