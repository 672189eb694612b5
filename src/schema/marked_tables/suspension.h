/*
 * suspension.h
 *	  Suspends marked tables for an application's own upgrade, and decides when a node may share them again.
 *
 * WRITESET_TABLE_SUSPEND ends the replication of one table, and freezes it on every node
 * (base/catalog/suspended_tables.h).  Its body is the checksum of the table's rows as a text, followed by
 * sequences_put_places().  The resumption is a marking with the option `resumes` (log/entries/marking.h).
 * Both are kept in the history of marked tables, so that a resync treats them as the log does.
 *
 * A node must not take the upgraded tables before its own upgrade has run.  That would then fail, or
 * convert the shared rows a second time.  Only the user knows when an upgrade is complete, and says so by calling
 * quorum.resume_tables().  That call counts for the nodes that it reaches.  Each other node needs its own.
 *
 * Process: client backends and apply workers.
 */
#ifndef QUORUM_SUSPENSION_H
#define QUORUM_SUSPENSION_H

#include "postgres.h"

#include "base/util/compat.h"
#include "log/entries/marking.h"

/* The origin: suspends the table, which the caller has locked, and appends the operation. */
extern void suspension_begin(StringInfo operation, Oid relid);

/* The other nodes: applies the operation's body. */
extern void suspension_apply(WriteSetReader *reader, uint64 table_id);

/*
 * These return a sentence that tells why this node has not had the origin's upgrade, or NULL.  The first
 * compares the names of all tables.  The second finds what a marking would just replace in a locked copy with
 * the right columns and keys: old defaults, and rows that no migration has changed.
 */
extern char *suspension_other_tables(const Marking *marking);
extern char *suspension_missed_change(Oid relid, const NewTable *table);

/*
 * On a node that the origin has not asked: raises an error unless the node is upgraded and a session is confirming
 * that, and then locks its tables.
 */
#define SUSPENSION_AWAITS_CALL "If the upgrade is complete, call quorum.resume_tables() on this node."
extern void suspension_require_upgrade(const Marking *marking);
pg_noreturn extern void suspension_report_not_upgraded(const char *reason);

/* The detail of that error; NULL for any other. */
extern const char *suspension_stops_apply(const ErrorData *error);

/* A rejoin leaves the cluster first, and so forgets the suspension.  It could not wait for the upgrade. */
pg_noreturn extern void suspension_refuse_rejoin(void);

/* On every node, with the marking. */
extern void suspension_end(const Marking *marking);

#endif							/* QUORUM_SUSPENSION_H */
