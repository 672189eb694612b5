/*
 * suspension.h
 *	  Suspends marked tables for an application's own upgrade, and decides when a node may share them again.
 *	  The README has the rules.
 *
 * WRITESET_TABLE_SUSPEND ends the replication of one table, and freezes it on every node
 * (base/catalog/suspended_tables.h).  Its body is a text, followed by sequences_put_places().  The text is
 * empty; release 1.5 put a checksum there.  The resumption is a marking with the option `resumes`
 * (log/entries/marking.h).  Both are kept in the history of marked tables, where a resync finds them.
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

/* The other nodes: applies the operation's body.  is_stale: earlier commits to the table may be missing here. */
extern void suspension_apply(WriteSetReader *reader, uint64 table_id, bool is_stale);

/* On every node, with the marking. */
extern void suspension_end(const Marking *marking);

/* ---- rule 2: is this node upgraded? ---- */

/*
 * These return a sentence that tells why this node has not had the origin's upgrade, or NULL.  The first
 * concerns the whole node.  The second finds the old defaults that a marking would just replace, in a
 * locked copy that has the right columns and keys.
 */
extern char *suspension_why_behind(const Marking *marking);
extern char *suspension_other_defaults(Oid relid, const NewTable *table);

/* ---- rule 3: late servers ---- */

/* Raises the error at which apply waits for quorum.resume_tables().  The reason may be NULL. */
pg_noreturn extern void suspension_report_late(const char *reason);

/* The detail of that error; NULL for any other. */
extern const char *suspension_stops_apply(const ErrorData *error);

/*
 * In a resync: locks the suspended tables, and raises an error unless they are defined like the resumed ones.
 * Returns those of the latter (NewTable *) that have a copy here.
 */
extern List *suspension_require_definitions(const Marking *resumed);

/*
 * Makes the suspended tables outdated copies, which the resync fills in place (tables/definitions/name_conflicts.h).
 * Returns the OIDs of those that have only older versions of the cluster's rows.
 */
extern List *suspension_leave_copies(void);

/* ---- rule 4: joins ---- */

/* Any role may ask a member this. */
#define SUSPENDED_IDS_QUERY "SELECT table_id FROM quorum.tables WHERE state = 'suspended'"

pg_noreturn extern void suspension_refuse_join(void);

/* A rejoin leaves the cluster first, and so forgets the suspension.  It could not wait for the upgrade. */
pg_noreturn extern void suspension_refuse_rejoin(void);

#endif							/* QUORUM_SUSPENSION_H */
