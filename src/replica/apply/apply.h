/*
 * apply.h
 *	  Entry points of the apply worker and its lock watcher.
 */
#ifndef QUORUM_APPLY_H
#define QUORUM_APPLY_H

#include "postgres.h"

/* Entry point of the background worker (one per instance, connected to quorum.database). */
extern PGDLLEXPORT void quorum_apply_worker_main(Datum argument);

/* Entry point of the watcher that frees the apply worker's way (lock_watcher.c); needs no database. */
extern PGDLLEXPORT void quorum_lock_watcher_main(Datum argument);

#endif							/* QUORUM_APPLY_H */
