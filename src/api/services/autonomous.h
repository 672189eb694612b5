/*
 * autonomous.h
 *	  Changes the services' tables in a separate log entry, which takes effect immediately,
 *	  regardless of the outcome of the caller's transaction.
 *
 * If acquiring a lock depended on a later COMMIT, two clients could both be told that they hold it.
 * So the change is not part of the caller's transaction: the apply worker of every node, including
 * this one, applies the entry, and the caller waits for that.  If another session changed the row
 * first, the caller reads it again and decides again.
 *
 * Usage:
 *		do
 *		{
 *			autonomous_begin(&entry, table);
 *			... read rows with entry.snapshot; call autonomous_insert() or autonomous_update() ...
 *		} while (!autonomous_commit(&entry));
 *
 * Runs in client backends.  Locks: ROW EXCLUSIVE on the table, from autonomous_begin() until
 * autonomous_commit().
 */
#ifndef QUORUM_AUTONOMOUS_H
#define QUORUM_AUTONOMOUS_H

#include "postgres.h"

#include "access/htup.h"
#include "utils/relcache.h"
#include "utils/snapshot.h"

#include "base/catalog/service_tables.h"
#include "log/entries/certifier.h"

typedef struct AutonomousEntry
{
	Relation	relation;
	Snapshot	snapshot;
	uint64		table_id;
	Oid			primary_key;
	uint64		base;			/* the snapshot sees all entries up to this index */
	int			attempts;
	int			key_count;
	int			change_count;
	StringInfoData keys;
	StringInfoData changes;
} AutonomousEntry;

/*
 * Starts an attempt, which sees every commit acknowledged on any node before the call.  Raises
 * SQLSTATE 25006 without a quorum.  Zero the struct before the first attempt.
 */
extern void autonomous_begin(AutonomousEntry *entry, ServiceTable table);

/*
 * Returns a log index greater than any that was acknowledged when the attempt began, and not
 * greater than the entry's own.  It serves as a fencing token, and to measure the row's age.
 */
extern int64 autonomous_place(const AutonomousEntry *entry);

/*
 * Returns a palloc'd copy of the committed row with this primary key, ignoring the current
 * transaction's changes, or NULL if there is none.
 */
extern HeapTuple autonomous_find(const AutonomousEntry *entry, const char *first, const char *second);

/*
 * Has the current transaction updated, deleted or locked the row?  If so, a separate entry must not
 * change it, because applying that entry would wait for the transaction.
 */
extern bool autonomous_is_own_change(HeapTuple row);

extern void autonomous_insert(AutonomousEntry *entry, const Datum *values, const bool *nulls);

/* Pass CERTIFIER_NO_KEY_UPDATE if the change must not conflict with quorum.require_lock(). */
extern void autonomous_update(AutonomousEntry *entry, const Datum *values, const bool *nulls, CertifierMode mode);

/*
 * Ends the attempt, and proposes its changes if there are any.  Returns false if the caller must
 * retry, because of a conflict or because the snapshot is too old for certification.
 */
extern bool autonomous_commit(AutonomousEntry *entry);

#endif							/* QUORUM_AUTONOMOUS_H */
