/*
 * state_damage.h
 *	  Notices that rows are missing from pg_quorum's own tables.
 *
 * A node that has lost its list of replicated tables would take them for local ones, and commit
 * without the log.  So the tables are compared with traces in the system catalogs, which no DML on
 * schema quorum can reach.  The apply worker does that at its start and on request, and stops the
 * node for as long as the damage lasts.
 *
 * Process: any with a database connection.
 */
#ifndef QUORUM_STATE_DAMAGE_H
#define QUORUM_STATE_DAMAGE_H

#include "postgres.h"

#include "base/util/shared_area.h"

/*
 * Says what is damaged, or returns NULL.  Needs a transaction, and scans pg_trigger.  In the home
 * database it includes what visitors have found in the others, which the check worker passes on.
 */
extern char *state_damage_find(void);
extern void state_damage_set_elsewhere(const char *damage);

/* Can a table have our triggers without being replicated?  Only in the middle of an adoption. */
extern bool state_allows_idle_triggers(void);

/* The second is for the apply worker.  It returns true once for each request. */
extern void state_damage_request_check(void);
extern bool state_damage_take_request(void);

extern const SharedArea state_damage_area;

#endif							/* QUORUM_STATE_DAMAGE_H */
