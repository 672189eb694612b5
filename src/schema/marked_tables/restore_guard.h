/*
 * restore_guard.h
 *	  Keeps a dump that is restored on one server from changing marked tables, which all servers share.
 */
#ifndef QUORUM_RESTORE_GUARD_H
#define QUORUM_RESTORE_GUARD_H

#include "postgres.h"

#include "base/util/hook_call.h"

#define RESTORE_HINT \
	"Leave the marked tables out of the restore. To change them on all servers, set " \
	"quorum.restore_marked_tables to on."

/* In _PG_init: defines quorum.restore_marked_tables. */
extern void restore_guard_init(void);

/* Is the session restoring a dump, without permission to change marked tables? */
extern bool restore_is_guarded(void);

extern void restore_guard_utility(UtilityCall *call);
extern void restore_guard_start(QueryCall *call);

/* Under the latest snapshot, and whatever the user's privileges and the table's policies are. */
extern bool marked_table_has_rows(Oid relid);

#endif							/* QUORUM_RESTORE_GUARD_H */
