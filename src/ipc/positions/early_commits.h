/*
 * early_commits.h
 *	  The table quorum.early_commit: entries whose changes are in the tables before the position says so.
 *
 * The apply worker commits an orphan by COMMIT PREPARED, which can move no position row, and may have
 * to do so long before the entry's turn (replica/apply/in_doubt/README).  It first commits a row here.
 * The row obliges it to commit the orphan, and keeps it from applying the entry a second time.
 *
 * Process: the apply worker, and a backend that ends the node's membership.  All need a transaction.
 */
#ifndef QUORUM_EARLY_COMMITS_H
#define QUORUM_EARLY_COMMITS_H

#include "postgres.h"

#include "log/entries/prepared_verdicts.h"

/* False while the catalog is that of release 1.5.  The table then counts as empty. */
extern bool early_commits_are_available(void);

/* The index is 0 if it is not known.  Adding a transaction again changes nothing. */
extern void early_commit_add(PreparedId id, uint64 index);
extern bool early_commit_exists(PreparedId id);

/* Deletes the row, and returns whether there was one. */
extern bool early_commit_take(PreparedId id);

/* Returns the number of rows, and in *last_index the highest index among them. */
extern uint64 early_commits_count(uint64 *last_index);

/* The tables are replaced, or no longer follow this log. */
extern void early_commits_forget(void);

#endif							/* QUORUM_EARLY_COMMITS_H */
