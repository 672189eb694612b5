/*
 * apply.h
 *	  Entry points of the apply worker and its lock watcher, and what its helpers share with it.
 */
#ifndef QUORUM_APPLY_H
#define QUORUM_APPLY_H

#include "postgres.h"

#include "log/entries/writeset.h"

/* Entry point of the background worker (one per instance, connected to quorum.database). */
extern PGDLLEXPORT void quorum_apply_worker_main(Datum argument);

/* Entry point of a worker that applies the entries of a tagged database (database_worker.c). */
extern PGDLLEXPORT void quorum_database_worker_main(Datum argument);

/* Entry point of the watcher that frees the apply worker's way (lock_watcher.c); needs no database. */
extern PGDLLEXPORT void quorum_lock_watcher_main(Datum argument);

/* ---- batch.c and apply_worker.c, for those that perform ahead of it ---- */

/* All changes that the reader has, of the entry at that index (0: it is not known yet). */
extern void apply_all_changes(WriteSetReader *changes, uint64 index, uint32 origin);

/* Conditions that pass by themselves, or when somebody makes room; never the entry's own fault. */
extern bool apply_error_is_retryable(int sqlerrcode);

/* The name of a new object was taken, perhaps only for a moment by a local session. */
extern bool apply_name_is_taken(const ErrorData *error);

#endif							/* QUORUM_APPLY_H */
