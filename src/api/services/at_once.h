/*
 * at_once.h
 *	  Changes of the services' tables in an entry of the log of their own: they take effect at once, whatever becomes of the caller's transaction.
 *
 * Of two clients that are told "you have it" one would be wrong if that depended on their later COMMIT.  So nothing of this is part of the caller's transaction: the apply worker of each
 * node performs the entry, this one's too, and the caller waits for that.  If somebody else has changed the row first, the caller looks again and decides anew.
 *
 * Use:	do { at_once_begin(); look at rows, under at_once_snapshot(); at_once_insert() …; } while (!at_once_commit());
 *
 * Process: client backends and the keeper.  Locks: ROW EXCLUSIVE on the table from begin to the end.
 */
#ifndef QUORUM_AT_ONCE_H
#define QUORUM_AT_ONCE_H

#include "postgres.h"

#include "access/htup.h"
#include "utils/relcache.h"
#include "utils/snapshot.h"

#include "base/catalog/service_tables.h"
#include "log/entries/certifier.h"

typedef struct AtOnce
{
	Relation	relation;
	Snapshot	snapshot;
	uint64		table_id;
	Oid			primary_key;
	uint64		base;			/* all up to here is seen */
	int			attempts;
	int			key_count;
	int			change_count;
	StringInfoData keys;
	StringInfoData changes;
} AtOnce;

/* Sums up what was acknowledged anywhere before the call; raises 25006 without a quorum.  Zero the struct before the first attempt. */
extern void at_once_begin(AtOnce *entry, ServiceTable table);

/*
 * Greater than any index that was known anywhere when the caller's call began, and not above that of the entry: a token, and the place by which its age is known.
 */
extern int64 at_once_place(const AtOnce *entry);

/* The row with that primary key as it is committed, without what this transaction has changed; NULL: there is none.  palloc'd. */
extern HeapTuple at_once_find(const AtOnce *entry, const char *first, const char *second);

/* Has the caller's own transaction changed, freed or locked it?  Then nothing can be done to it at once: the entry would wait for the transaction. */
extern bool at_once_is_own_change(HeapTuple row);

extern void at_once_insert(AtOnce *entry, const Datum *values, const bool *nulls);
/* mode: what it is to others, CERTIFIER_NO_KEY_UPDATE if whoever requires the lock is not concerned. */
extern void at_once_update(AtOnce *entry, const Datum *values, const bool *nulls, CertifierMode mode);

/* Ends it, without a change if there was none.  False: another one came first, or this node's memory of others is too short; try again. */
extern bool at_once_commit(AtOnce *entry);

#endif							/* QUORUM_AT_ONCE_H */
