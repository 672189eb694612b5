/*
 * large_object_apply.h
 *	  Applies the operations of log/rows/large_object_changes.h.
 *
 * Processes: the apply worker and streaming workers, inside their transaction.
 */
#ifndef QUORUM_LARGE_OBJECT_APPLY_H
#define QUORUM_LARGE_OBJECT_APPLY_H

#include "postgres.h"

#include "log/entries/writeset.h"

/* The reader stands after the operation's OID.  Returns true if an object was created. */
extern bool large_object_apply(WriteSetReader *reader, uint64 object);

extern void large_object_unlink_all(void);

#endif							/* QUORUM_LARGE_OBJECT_APPLY_H */
