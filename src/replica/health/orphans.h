/*
 * orphans.h
 *	  Reports the problem "orphaned_rows": a local table has a valid foreign key to a replicated
 *	  one, and another node has deleted or changed a row that it references.
 *
 * Process: the check worker, outside of a transaction.
 */
#ifndef QUORUM_ORPHANS_H
#define QUORUM_ORPHANS_H

#include "postgres.h"

#include "utils/relcache.h"

/* The keys that reference this table are to be checked; InvalidOid stands for all tables. */
extern void orphans_schedule(Oid referenced);

/*
 * Checks the keys that are due.  `may_go_on` is called now and then for each relation of a key; if it
 * returns false, that key is checked again later.
 */
extern void orphans_look(bool (*may_go_on) (Relation relation));

#endif							/* QUORUM_ORPHANS_H */
