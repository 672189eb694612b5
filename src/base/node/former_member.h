/*
 * former_member.h
 *	  What a server remembers of a cluster that it has left, and that goes on without it.
 *
 * Clients still have the server in their host lists.  So in single-primary mode it must not look like
 * the primary until an operator releases it (P20).  And while quorum.rejoin_cluster() is unfinished,
 * it must not acknowledge a write that the initial sync would delete, or serve its old rows.
 * transaction/sessions/report_standby.c enforces both.
 *
 * The record is a file, because it must be in force before the journal is set aside, and a rollback
 * does not undo that.  Base backups skip the file.  It counts only while the write mode is unknown,
 * and the check worker removes it once the server is a running member again.
 *
 * Process: any.  Locks: writers hold QuorumShmem->log_state_lock, under which a node loses its identity.
 */
#ifndef QUORUM_FORMER_MEMBER_H
#define QUORUM_FORMER_MEMBER_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "base/util/shared_area.h"

/* The end of each hint that offers a rejoin. */
#define REJOIN_HINT \
	"CALL quorum.rejoin_cluster() makes this server a new member. That keeps the rows that match " \
	"the cluster's, and DELETES all others."

/* See replica/resync/former_tables.h. */
typedef struct FormerCopy
{
	uint64		table_id;
	Oid			relid;
	uint32		name_hash;
} FormerCopy;

typedef struct FormerMember
{
	bool		must_report_standby;	/* the cluster was in single-primary mode */
	bool		is_rejoining;
	bool		has_same_history;	/* the cluster that it rejoins has all commits of its tables */
	bool		has_whole_databases;	/* otherwise only the tables below were replicated */
	List	   *databases;		/* OIDs; NIL stands for all, if the file is damaged */
	List	   *tags;			/* of those databases, as OIDs; 0 unless a join may take the database back */
	List	   *tables;			/* OIDs in the home database */
	List	   *copies;			/* FormerCopy *, of the marked tables among them */
} FormerMember;

/* Returns NULL if there is no record.  Cheap; the result is valid until the next call. */
extern const FormerMember *former_member_get(void);

/* Did this database belong to the cluster? */
extern bool former_member_had_database(const FormerMember *record, Oid database);

/* Replaces the record durably; NULL removes it.  The caller holds the lock. */
extern void former_member_write(const FormerMember *record);

/* For a join that may replace no rows: the databases stay local ones.  Takes the lock. */
extern void former_member_forget_tags(void);

/* Removes the record if the server has an identity again.  Takes the lock. */
extern void former_member_forget_if_member(void);

extern const SharedArea former_member_area;

#endif							/* QUORUM_FORMER_MEMBER_H */
