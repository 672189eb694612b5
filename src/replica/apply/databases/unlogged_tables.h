/*
 * unlogged_tables.h
 *	  Empties unlogged tables at a failover, as a crash does on a single server.
 *
 * Their rows are not replicated.  A node that kept them would, as the next primary, serve rows that
 * the application has changed or deleted on another node since.  This applies to a database whose
 * capture is complete, in single-primary mode, and not to tables that were declared local.
 *
 * Process: the apply worker, unless stated otherwise.
 */
#ifndef QUORUM_UNLOGGED_TABLES_H
#define QUORUM_UNLOGGED_TABLES_H

#include "postgres.h"

#include "access/xact.h"

#include "log/entries/writeset.h"

/* For each entry, in the transaction that applies it. */
extern void unlogged_tables_note_entry(const WriteSetReader *entry, uint64 index, bool is_own);

/* Between transactions, before anything else is applied or copied. */
extern void unlogged_tables_follow(bool is_about_to_copy);

/* The worker that a session starts to empty the tables of a tagged database. */
extern PGDLLEXPORT void quorum_unlogged_worker_main(Datum argument);

/* Called by hooks.c at the events of each transaction. */
extern void unlogged_tables_xact(XactEvent event);

#endif							/* QUORUM_UNLOGGED_TABLES_H */
