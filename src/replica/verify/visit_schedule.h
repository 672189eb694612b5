/*
 * visit_schedule.h
 *	  Decides which tagged database gets a visitor, and when (base/node/database_visit.h).
 *
 * Process: the check worker, outside of a transaction, unless stated otherwise.
 */
#ifndef QUORUM_VISIT_SCHEDULE_H
#define QUORUM_VISIT_SCHEDULE_H

#include "postgres.h"

#include "datatype/timestamp.h"

/*
 * Collects the last visit and starts the next.  may_check: this node leads, and no automatic table
 * check is under way in the home database.  checks_since: see DatabaseVisit.
 */
extern void visit_schedule_run(bool may_check, TimestampTz checks_since);

/* How long the worker may sleep. */
extern long visit_schedule_due_ms(void);

/* May an automatic table check be under way in a tagged database? */
extern bool visit_schedule_is_checking(void);

/* Makes all databases due, since a reload may follow a repair or a change of packages. */
extern void visit_schedule_note_reload(void);

/* Any process: visit_summon(), which makes room if no worker slot is free. */
extern void visit_schedule_summon(Oid database);

#endif							/* QUORUM_VISIT_SCHEDULE_H */
