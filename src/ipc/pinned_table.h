/*
 * pinned_table.h
 *	  A table on which the apply worker keeps the locks that rows need, while a session of its lock group waits for a strong lock of it (schema/locks/held_tables.c).
 *
 * The server queues whoever wants a lock behind those who wait for one, also within a lock group.  So the apply worker would wait for the session, that for a transaction which is about to
 * commit, and that for its turn behind the entry which the apply worker performs.  What it has already it need not ask for.
 */
#ifndef QUORUM_PINNED_TABLE_H
#define QUORUM_PINNED_TABLE_H

#include "postgres.h"

#include "base/util/shared_area.h"

/* Client backend, before and after it waits for its lock; one at a time.  An error in between is to let it go, too.  Goes on without if the apply worker has no time for it. */
extern void pinned_table_ask(Oid relid);
extern void pinned_table_let_go(void);

/* Apply worker, between entries. */
extern void pinned_table_follow(void);

extern const SharedArea pinned_table_area;

#endif							/* QUORUM_PINNED_TABLE_H */
