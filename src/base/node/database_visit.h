/*
 * database_visit.h
 *	  Starts the visitor: a short-lived worker that does the check worker's job in one tagged database.
 *
 * At most one visitor runs at a time.  The check worker schedules visits, and collects their results
 * (replica/verify/visit_schedule.c).  The process that applies a table check summons one for that job.
 *
 * Process: any, unless stated otherwise.
 */
#ifndef QUORUM_DATABASE_VISIT_H
#define QUORUM_DATABASE_VISIT_H

#include "postgres.h"

#include "base/util/shared_area.h"
#include "base/util/wait.h"

#define FINDING_BYTES 128

typedef enum Finding
{
	FINDING_INDEX_MISSING,
	FINDING_INDEX_INVALID,
	FINDING_INDEX_UNCHECKED,
	FINDING_PACKAGE_MISSING,
	FINDING_STRAY_PRIVILEGES,
	FINDING_STATE_DAMAGE,
	FINDING_COUNT
} Finding;

/* The automatic table check that is under way; on the leader. */
typedef struct BackgroundCheck
{
	uint64		index;			/* 0: none */
	Deadline	deadline;		/* for the results of all nodes */
} BackgroundCheck;

typedef struct DatabaseVisit
{
	Oid			database;
	bool		wants_look;		/* examine the database, and fill in the findings */
	bool		is_first_look;
	bool		may_check;		/* begin an automatic table check, if one is due */
	TimestampTz checks_since;	/* when a table that was never checked counts as checked */
	BackgroundCheck background; /* the visitor updates it */

	/* results */
	bool		has_findings;
	bool		is_settled;		/* nothing calls for another look soon */
	char		findings[FINDING_COUNT][FINDING_BYTES]; /* empty: nothing was found */
} DatabaseVisit;

/* Asks for a look at that database soon.  Does nothing for InvalidOid, and raises no error. */
extern void visit_request(Oid database);

/*
 * Starts a visitor for a check job, unless one is running.  A scheduled one that waits for a lock is
 * terminated, so that a later call finds the place free.  Returns false if no worker slot is free.
 */
extern bool visit_summon(Oid database);

/* ---- the check worker ---- */

/* The requests since the last call.  Databases share bits, so some get a look that nobody wanted. */
#define VISIT_REQUEST_WORDS 128

typedef struct VisitRequests
{
	uint32		words[VISIT_REQUEST_WORDS];
} VisitRequests;

extern void visit_take_requests(VisitRequests *requests);
extern bool visit_is_requested(const VisitRequests *requests, Oid database);

typedef enum VisitStart
{
	VISIT_STARTED,
	VISIT_BUSY,
	VISIT_NO_SLOT
} VisitStart;

extern VisitStart visit_start(const DatabaseVisit *visit);

/* Returns false while that visit lasts.  If the visitor has failed, has_findings is false. */
extern bool visit_collect(DatabaseVisit *visit);

/* Has a visitor found no worker slot within the last minute? */
extern bool visits_lack_slots(void);

/* ---- the visitor ---- */

/* Returns false if it is no longer wanted.  A summoned visitor gets a visit without any work. */
extern bool visit_attach(Datum argument, DatabaseVisit *visit);
extern void visit_report(const DatabaseVisit *visit);

extern const SharedArea database_visit_area;

#endif							/* QUORUM_DATABASE_VISIT_H */
